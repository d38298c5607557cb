// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import { virtualClock } from "../../lib/base/testing_clock.ts";
import { awaitExpiry, notesOf, readLease, takeLease } from "./lease.ts";
import { fakeRecords } from "./testing.ts";

function setUp() {
  const [clock, records, lost] = [virtualClock(), fakeRecords(), new Set<string>()];
  const start = async (identity: string) => {
    const life = new AbortController();
    const timing = { clock, signal: life.signal };
    const onLost = (error: unknown) => void (lost.add(identity), life.abort(error));
    const observed = await clock.until(awaitExpiry(records, await readLease(records), timing));
    const lease = await takeLease(records, observed, notesOf(observed), {
      ...timing,
      identity,
      onLost,
    });
    return { ...lease, kill: () => life.abort() };
  };
  return { clock, records, lost, start };
}

Deno.test("a second run is refused while the first lives, and inherits its notes after its death", async () => {
  const { records, start } = setUp();
  const first = await start("first");
  await first.renew({ stop: "a cause" });
  await assert.rejects(start("second"), /Another run has the Lease: first/);
  first.kill();
  const third = await start("third");
  assert.deepEqual(notesOf(await readLease(records)), { stop: "a cause" });
  await third.release({ stop: undefined });
  assert.deepEqual([records.lease?.holder, records.lease?.annotations], ["", {}]);
});

Deno.test("the holder outlasts an outage of the API and a lost reply", async () => {
  const { clock, records, lost, start } = setUp();
  const lease = await start("first");
  records.isDown = true;
  assert.ok(await lease.renew({ stop: "a cause" }) instanceof Error);
  await clock.pass(60_000);
  records.isDown = false;
  await records.writeLease(await readLease(records));
  await clock.pass(3_000);
  assert.deepEqual([lost.size, notesOf(await readLease(records))], [0, { stop: "a cause" }]);
});

Deno.test("a run that has lost its Lease ends, also if the other has finished", async () => {
  for (const holder of ["second", ""]) {
    const { records, lost, start } = setUp();
    const lease = await start("first");
    await records.writeLease({ ...await readLease(records), holder });
    await assert.rejects(lease.renew(), /Another run/);
    assert.deepEqual([[...lost], records.lease?.holder], [["first"], holder]);
  }
});
