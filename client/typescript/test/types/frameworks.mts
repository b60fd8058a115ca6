// Must compile: the middleware takes the types of each framework.

import { getConnInfo } from "@hono/node-server/conninfo";
import express, { type Request, type Response } from "express";
import { type Context, Hono } from "hono";
import { byAddress, decisionOf, FakeLimiter, type Limiter, rateLimit, withRateLimit } from "quorate-client";

const limiter: Limiter = new FakeLimiter();

express()
  .use(rateLimit(limiter, { countBy: (req: Request) => req.path }))
  .use(rateLimit(limiter, { countBy: { network: byAddress({ ipv6Prefix: 48 }) } }))
  .use(rateLimit(limiter, { onDenied: (decision, _req, res: Response) => res.json(decision.deniedBy) }))
  .get("/", (req, res) => res.json(decisionOf(req)?.remaining));

new Hono().get(
  "/",
  withRateLimit(
    limiter,
    {
      countBy: byAddress({ from: (c) => getConnInfo(c).remote.address }),
      onDenied: (_decision, c) => c.text("no", 429),
    },
    (c: Context) => c.text("found"),
  ),
);
