// A Hono application with the routes that all frameworks are tested by.

import { Hono } from "hono";
import { setCookie } from "hono/cookie";
import { etag } from "hono/etag";
import { stream, streamSSE } from "hono/streaming";
import { readFile } from "onefold-fetch";

let count = 0;

const app = new Hono();
app.get("/count", (c) => c.text(String(++count)));
app.post("/echo", async (c) => c.body(await c.req.arrayBuffer()));
app.post("/pipe", (c) => new Response(c.req.raw.body));
app.get("/tagged", etag(), (c) => c.text("hello"));
app.get("/who", (c) => c.text(`${c.req.header("x-forwarded-for")} ${c.req.url.split(":")[0]}`));
app.get("/moved", (c) => {
  setCookie(c, "a", "1");
  setCookie(c, "b", "2");
  return c.redirect("/count");
});
app.get("/empty", (c) => c.body(null, 204));
app.get("/large", (c) => c.body(new Uint8Array(20 << 20).fill(120)));
app.get("/events", (c) =>
  streamSSE(c, async (stream) => {
    while (!stream.aborted) {
      await stream.writeSSE({ data: "tick" });
      await stream.sleep(50);
    }
  }),
);
app.get("/spin", (c) =>
  stream(c, async (out) => {
    await out.write(String(++count).padEnd(8));
    await out.sleep(50);
    for (;;);
  }),
);
app.get("/quiet", (c) =>
  stream(c, async (out) => {
    await out.write("begun");
    while (!out.aborted) await out.sleep(50);
  }),
);
app.post("/form", async (c) => {
  const { note, file } = await c.req.parseBody();
  const about = encodeURIComponent([note, file.name, file.type, c.req.header("host")].join());
  return c.body(await file.arrayBuffer(), 200, { about });
});
app.get("/later", (c) => {
  setTimeout(() => {
    throw new Error("on purpose");
  }, 20);
  setTimeout(() => {
    for (;;);
  }, 40);
  return c.text("planned");
});
app.get("/wait", async (c) => {
  await new Promise((resolve) => setTimeout(resolve, 300));
  return c.text(String(++count));
});
app.get("/fail", () => {
  throw new Error("on purpose");
});
app.get("/static/*", (c) => {
  const bytes = readFile(c.req.path);
  return bytes ? c.body(bytes) : c.notFound();
});
app.get("/secret", (c) => c.text(c.env.SECRET_KEY));

export default app;
