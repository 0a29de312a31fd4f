// Writes an invoice and a letter for each paid order. If `invoice` throws, the processor stops.
import { Append, NewEvent, Weir } from "weir-client";

const weir = new Weir("http://127.0.0.1:3000");

function invoice(event) {
  if (event.type !== "paid") return [];
  const bill = { order: event.namespace, amount: event.json() };
  return [
    new Append("/invoices", [new NewEvent(bill, { type: "invoiced" })], { expect: "any" }),
    new Append("/letters", [`Thank you for ${event.namespace}`]),
  ];
}

await weir.process("/positions/invoices", "/orders/*", invoice, { idle: 1000 });
