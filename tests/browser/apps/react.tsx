// The React form on two routes, with a third route that has no form.
"use client";
import { useEffect, useState } from "react";
import { OrderForm } from "../OrderForm";

export default function Page() {
  const [route, setRoute] = useState("coffee");
  useEffect(() => {
    document.title += "+"; // StrictMode runs this twice.
  }, []);
  return (
    <>
      {["coffee", "tea", "away"].map((name) => <button key={name} id={name} onClick={() => setRoute(name)}>{name}</button>)}
      <h1>{route}</h1>
      {route !== "away" && <OrderForm user="7" product={route} />}
    </>
  );
}
