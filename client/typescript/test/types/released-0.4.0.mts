// Must compile: what a program could do with the types of release 0.4.0, whose sources the test copies next to this.

import * as current from "quorate-client";
import type * as released from "./0.4.0/index.js";

/** A class with private fields matches only itself, so classes are compared by their public members. */
type Members<T> = Pick<T, keyof T>;
/** Programs both build and read these values. */
type Same<A, B> = [A, B] extends [B, A] ? true : false;

current satisfies Record<keyof typeof released, unknown>;
current satisfies Omit<typeof released, "default" | "Client" | "rateLimit" | "withRateLimit">;

declare const client: current.Client;
client satisfies Omit<Members<released.Client>, "reserve">;
const reserveOptions: released.ReserveOptions = {};
(await client.reserve("a", reserveOptions)) satisfies Members<released.Reservation>;

declare const options: released.RateLimitOptions<Request>;
current.withRateLimit<Request>(client, options, () => new Response());
current.rateLimit<{ headers: Record<string, string> }>(client) satisfies ReturnType<
  typeof released.rateLimit<{ headers: Record<string, string> }>
>;

export const same: [
  Same<current.Account, released.Account>,
  Same<current.CallOptions, released.CallOptions>,
  Same<current.CheckOptions, released.CheckOptions>,
  Same<current.ClientOptions, released.ClientOptions>,
  Same<current.CountBy<Request>, released.CountBy<Request>>,
  Same<current.Decision, released.Decision>,
  Same<current.DecisionOptions, released.DecisionOptions>,
  Same<current.Descriptor, released.Descriptor>,
  Same<current.Descriptors, released.Descriptors>,
  Same<current.EventBatch, released.EventBatch>,
  Same<current.EventsOptions, released.EventsOptions>,
  Same<current.Limit, released.Limit>,
  Same<current.OnUnavailable, released.OnUnavailable>,
  Same<current.Period, released.Period>,
  Same<current.RateLimitOptions<Request>, released.RateLimitOptions<Request>>,
  Same<current.ReportOptions, released.ReportOptions>,
  Same<current.ReserveOptions, released.ReserveOptions>,
  Same<current.Settled, released.Settled>,
  Same<current.Settlement, released.Settlement>,
  Same<current.ThresholdEvent, released.ThresholdEvent>,
  Same<current.TlsOptions, released.TlsOptions>,
  Same<current.Usage, released.Usage>,
][number] extends true
  ? true
  : false = true;
