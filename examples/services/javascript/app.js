// A Hono application. `/echo` returns the request's body; every other path counts its visits.

import { Hono } from "hono";

/** @type {Map<string, number>} */
const visits = new Map();

const app = new Hono();
app.post("/echo", async (context) => context.text(await context.req.text()));
app.get("*", (context) => {
  const count = (visits.get(context.req.path) ?? 0) + 1;
  visits.set(context.req.path, count);
  return context.text(`${count}\n`);
});

export default app;
