// The React form with react-hook-form. The test replaces SHOW_DATA with the manual's call.
import { savedRequest } from "idem-middleware/client.mjs";
import { useEffect, useState } from "react";
import { createRoot } from "react-dom/client";
import { useForm } from "react-hook-form";

const headers = () => ({ "X-CSRFToken": document.cookie.match(/csrftoken=([^;]*)/)[1] });

function OrderForm() {
  const { handleSubmit, register, reset } = useForm({ defaultValues: { bags: "" } });
  const [order] = useState(() => savedRequest({ user: 7, name: "order", url: "/orders", headers }));
  const [view, setView] = useState({ state: "ready", locked: true });
  useEffect(() => order.subscribe((view) => {
    setView(view);
    if (view.reset) reset();
    if (view.data) SHOW_DATA;
  }), [order, reset]);
  return (
    <form autoComplete="off" onSubmit={handleSubmit((fields) => order.send(fields))}>
      <fieldset id="fields" disabled={view.locked}>
        <input type="number" required {...register("bags", { valueAsNumber: true })} />
        <button id="send">Order</button>
      </fieldset>
      <p id="note">{view.confirmedAt && "Last order confirmed"}</p>
      <div id="pending" hidden={view.state !== "pending"}>
        <button id="retry" type="button" onClick={order.retry}>Try again</button>
      </div>
    </form>
  );
}

createRoot(document.getElementById("root")).render(<OrderForm />);
