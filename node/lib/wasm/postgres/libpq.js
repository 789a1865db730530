// Implements wasm/include/libpq-fe.h.
"use strict";
const { CONNECTION, Connection, Result } = require("./connection");
const { OPTIONS, gatherSettings, parseUri } = require("./settings");

/** @type {(heap: import("../heap").Heap, requestTurn: () => void) => import("../heap").Imports} */
function importLibpq(heap, requestTurn) {
  /** @type {(handle: number) => Connection} */
  const connectionOf = heap.get;
  /** @type {(handle: number) => Result} */
  const resultOf = heap.get;
  /** @type {Map<number, Map<string | Buffer, number>>} The addresses of what each handle has lent to C. */
  const loans = new Map();

  /** @type {(handle: number, value: string | Buffer | undefined) => number} The copy lasts as long as the handle. */
  function lend(handle, value) {
    if (value === undefined) return 0;
    let lent = loans.get(handle);
    if (!lent) loans.set(handle, (lent = new Map()));
    let address = lent.get(value);
    if (!address) lent.set(value, (address = heap.copyIn(value)));
    return address;
  }

  /** @param {number} handle */
  function release(handle) {
    loans.get(handle)?.forEach((address) => heap.free(address));
    loans.delete(handle);
    return heap.removeHandle(handle);
  }

  /** @param {import("./settings").Settings} settings Returns an array of PQconninfoOption. */
  function exportSettings(settings) {
    const texts = Object.entries(OPTIONS).flatMap(([name, { otherwise }]) => [name, otherwise, settings[name]]);
    const array = heap.copyIn(Buffer.alloc(4 * (texts.length + 3)));
    texts.forEach((text, i) => heap.writeWord(array + 4 * i, text ? heap.copyIn(text) : 0));
    return array;
  }

  return {
    PQconninfoParse(uri, outError) {
      try {
        return exportSettings(parseUri(heap.readText(uri)));
      } catch (/** @type {any} */ error) {
        heap.writeWord(outError, heap.copyIn(error.message));
        return 0;
      }
    },
    PQconninfo: (conn) => exportSettings(connectionOf(conn).settings),

    PQconnectStartParams(names, values) {
      /** @type {[string, string][]} */
      const pairs = [];
      for (let i = 0; heap.readWord(names, i) !== 0; i++)
        pairs.push([heap.readText(heap.readWord(names, i)), heap.readText(heap.readWord(values, i))]);
      return heap.addHandle(new Connection(gatherSettings(pairs), requestTurn));
    },
    PQstatus: (conn) => connectionOf(conn)?.status ?? CONNECTION.BAD,
    PQtransactionStatus: (conn) => connectionOf(conn)?.transactionStatus.charCodeAt(0),
    PQerrorMessage: (conn) => lend(conn, connectionOf(conn)?.errorMessage ?? ""),
    PQhost: (conn) => lend(conn, connectionOf(conn)?.settings.host),
    PQport: (conn) => lend(conn, connectionOf(conn)?.settings.port),
    PQuser: (conn) => lend(conn, connectionOf(conn)?.settings.user),
    PQbackendPID: (conn) => connectionOf(conn).login.client.processID,
    PQconnectionUsedPassword: (conn) => connectionOf(conn).login.usedPassword,
    PQsetNoticeReceiver(conn, receive, data) {
      connectionOf(conn).onNotice = (notice) => {
        const handle = heap.addHandle(notice);
        heap.call(receive, data, handle);
        release(handle);
      };
    },
    PQcancel: (conn) => connectionOf(conn).login.cancelStatement(),
    PQfinish: (conn) => release(conn)?.close(),

    PQsendQuery: (conn, statements) => connectionOf(conn).sendQuery(heap.readText(statements)),
    PQsendQueryParams(conn, statement, count, types, values, lengths, formats, resultFormat) {
      const parameters = [];
      for (let i = 0; i < count; i++) {
        const address = heap.readWord(values, i);
        const isBinary = formats !== 0 && heap.readWord(formats, i) !== 0;
        const value = isBinary ? heap.view(address, heap.readWord(lengths, i)) : heap.readText(address);
        parameters.push({ type: types && heap.readWord(types, i), value: address ? value : null });
      }
      return connectionOf(conn).sendStatement(heap.readText(statement), parameters, resultFormat !== 0);
    },
    PQconsumeInput: (conn) => connectionOf(conn).consumeInput(),
    PQisBusy: (conn) => connectionOf(conn).isBusy,
    PQgetResult(conn) {
      const result = connectionOf(conn).takeResult();
      return result && heap.addHandle(result);
    },
    PQnotifies(conn) {
      const payload = connectionOf(conn).notifications.shift();
      return payload === undefined ? 0 : heap.copyIn(payload);
    },

    // Like libpq, these take NULL for a result.
    PQresultStatus: (result) => resultOf(result)?.status,
    PQresultErrorMessage: (result) => lend(result, resultOf(result)?.message ?? ""),
    PQresultErrorField: (result, code) => lend(result, resultOf(result)?.report[String.fromCharCode(code)]),
    PQntuples: (result) => resultOf(result)?.rows.length,
    PQnfields: (result) => resultOf(result)?.names.length,
    PQfnumber: (result, name) => resultOf(result)?.names.indexOf(heap.readText(name)) ?? -1,
    PQgetvalue: (result, row, field) => lend(result, resultOf(result)?.rows[row]?.[field] ?? ""),
    PQgetlength: (result, row, field) => resultOf(result)?.rows[row]?.[field]?.length,
    PQgetisnull: (result, row, field) => !resultOf(result)?.rows[row]?.[field],
    PQclear: release,

    PQmakeEmptyPGresult: (_conn, status) => heap.addHandle(new Result(status)),
    PQsetResultAttrs(result, count) {
      resultOf(result).names = Array(count).fill("");
      return 1;
    },
    PQsetvalue(result, row, field, address, length) {
      (resultOf(result).rows[row] ??= [])[field] = length < 0 ? null : Buffer.from(heap.view(address, length));
      return 1;
    },
  };
}

module.exports = { importLibpq };
