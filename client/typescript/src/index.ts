/// <reference lib="esnext.disposable" preserve="true" />

export type {
  Account,
  Adjusted,
  AdjustOptions,
  EventBatch,
  EventsOptions,
  Figures,
  Period,
  ThresholdEvent,
} from "./accounts.js";
export { type AddressOptions, addressKey } from "./address.js";
export { Client } from "./client.js";
export { type Decision, DeniedError } from "./decision.js";
export * from "./errors.js";
export { type FakeCall, type FakeDecider, FakeLimiter } from "./fake.js";
export { type CountBy, decisionOf, type RateLimitOptions } from "./guard.js";
export type { CallResult, Operation } from "./hook.js";
export { type ByAddressOptions, byAddress, hashedKey, header } from "./keys.js";
export type { Limiter, ReservationLike, Resetter } from "./limiter.js";
export * from "./middleware.js";
export type * from "./options.js";
export { type Limit, remainingIn } from "./quotas.js";
export type { Reservation, Settled, Settlement } from "./reservation.js";
export type { Reset, ResetOptions } from "./reset.js";
