// Must compile: what a program could do with the types of release 0.5.0, whose sources the test copies next to this.

import * as current from "quorate-client";
import type * as released from "./0.5.0/index.js";

/** A class with private fields matches only itself, so classes are compared by their public members. */
type Members<T> = Pick<T, keyof T>;
/** Programs both build and read these values. */
type Same<A, B> = [A, B] extends [B, A] ? true : false;

current satisfies Record<keyof typeof released, unknown>;
current satisfies Omit<typeof released, "default" | "Client" | "FakeLimiter">;

declare const client: current.Client;
client satisfies Omit<Members<released.Client>, "reserve">;
const reserveOptions: released.ReserveOptions = {};
(await client.reserve("a", reserveOptions)) satisfies Members<released.Reservation>;

declare const fake: current.FakeLimiter;
fake satisfies Omit<Members<released.FakeLimiter>, "reserve"> & released.Limiter;

export const same: [
  Same<current.Account, released.Account>,
  Same<current.AddressOptions, released.AddressOptions>,
  Same<current.AdjustOptions, released.AdjustOptions>,
  Same<current.Adjusted, released.Adjusted>,
  Same<current.Awaitable<string>, released.Awaitable<string>>,
  Same<current.ByAddressOptions<Request>, released.ByAddressOptions<Request>>,
  Same<current.CallOptions, released.CallOptions>,
  Same<current.CallResult, released.CallResult>,
  Same<current.CheckOptions, released.CheckOptions>,
  Same<current.ClientOptions, released.ClientOptions>,
  Same<current.CountBy<Request>, released.CountBy<Request>>,
  Same<current.Decision, released.Decision>,
  Same<current.DecisionOptions, released.DecisionOptions>,
  Same<current.Descriptor, released.Descriptor>,
  Same<current.Descriptors, released.Descriptors>,
  Same<current.EventBatch, released.EventBatch>,
  Same<current.EventsOptions, released.EventsOptions>,
  Same<current.FakeCall, released.FakeCall>,
  Same<current.FakeDecider, released.FakeDecider>,
  Same<current.Figures, released.Figures>,
  Same<current.HandlerOptions<Request>, released.HandlerOptions<Request>>,
  Same<current.Limit, released.Limit>,
  Same<current.Limiter, released.Limiter>,
  Same<current.Logger, released.Logger>,
  Same<current.MiddlewareOptions<Request, Response>, released.MiddlewareOptions<Request, Response>>,
  Same<current.OnUnavailable, released.OnUnavailable>,
  Same<current.Operation, released.Operation>,
  Same<current.Period, released.Period>,
  Same<current.RateLimitOptions<Request>, released.RateLimitOptions<Request>>,
  Same<current.ReportOptions, released.ReportOptions>,
  Same<current.ReservationLike, released.ReservationLike>,
  Same<current.ReserveOptions, released.ReserveOptions>,
  Same<current.Settled, released.Settled>,
  Same<current.Settlement, released.Settlement>,
  Same<current.ThresholdEvent, released.ThresholdEvent>,
  Same<current.TlsOptions, released.TlsOptions>,
  Same<current.Usage, released.Usage>,
][number] extends true
  ? true
  : false = true;
