import assert from "node:assert/strict";
import { test } from "node:test";
import { FakeLimiter, InvalidArgumentError } from "quorate-client";

test("fake records waits and resets", async () => {
  const fake = new FakeLimiter(() => ({ admitted: false, blockedSeconds: 900 }));
  assert.equal((await fake.check("bob", { waitMs: 3_600_000 })).blockedSeconds, 900);
  assert.equal(fake.calls[0].waitMs, 3_600_000);
  await fake.reset({ user: "bob" }, { domain: "login", policy: "logins" });
  assert.deepEqual(fake.resets, [{ domain: "login", descriptors: [{ user: "bob" }], policy: "default/logins" }]);
  await assert.rejects(fake.reset("bob", {}), InvalidArgumentError);
  await assert.rejects(fake.check("bob", { waitMs: -1 }), InvalidArgumentError);
});
