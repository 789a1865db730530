// Compiled only. Prisma 8 is an ES module, which types.ts cannot import.
import { defineContract, postgres15, postgresDriver } from "@prisma/orm-postgres/contract-builder";
import postgres from "@prisma/orm-postgres/runtime";
import { exactlyOnce } from "idem-transaction";

const contract = defineContract({ requiredCapabilities: [...postgres15, ...postgresDriver] }, ({ field, model, type }) => ({
  models: { Charge: model("Charge", { fields: { id: field.column(type.Int()).id() } }) },
}));
exactlyOnce(postgres({ contract }), (req, res, tx) => tx.orm.public.Charge.create({ id: 1 }));
// @ts-expect-error: the contract has no such model
exactlyOnce(postgres({ contract }), (req, res, tx) => tx.orm.public.Refund);
