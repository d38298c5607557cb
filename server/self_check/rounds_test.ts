// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, strictEqual } from "node:assert/strict";
import type { Clock } from "../../lib/base/clock.ts";
import { putResource } from "../../lib/cosi/typed.ts";
import { ServerReason } from "../../resources/reasons/server.ts";
import { ResolvedName } from "../../resources/system/server.ts";
import { certificatesCheck } from "./certificates.ts";
import { namesChecks } from "./names.ts";
import { observeFaults, type SelfCheck, type Verdict } from "./rounds.ts";
import { Fleet, verdictOf } from "./testing.ts";

const MINUTE_MS = 60_000;
const [HELD, RELEASED] = ["observed WaitingForDependency", "gone WaitingForDependency"];

function observe(clock: Clock, ...checks: SelfCheck[]) {
  const [stop, seen] = [new AbortController(), [] as string[]];
  const reading = (async () => {
    for await (const each of observeFaults(checks, clock, stop.signal)) {
      if (each.kind !== "complete") seen.push(`${each.kind} ${each.id}`);
    }
  })();
  return {
    seen,
    [Symbol.asyncDispose]() {
      stop.abort();
      return reading;
    },
  };
}

Deno.test("a name is reported once it keeps failing, unless it has never resolved", async () => {
  const { state, clock } = await new Fleet().put("a");
  const known = new Set(["join.example"]);
  let failures = 0;
  const lookup = (name: string) =>
    known.has(name) && failures-- <= 0 ? Promise.resolve() : Promise.reject(new Error("NXDOMAIN"));
  const hosts = ["internal.example", "Join.example"];
  await using faults = observe(clock, ...namesChecks(state, hosts, lookup));
  await clock.pass(MINUTE_MS);
  deepStrictEqual(faults.seen.splice(0), [HELD, RELEASED]);
  failures = 2;
  await clock.pass(5 * MINUTE_MS);
  strictEqual(faults.seen.length, 0);
  known.clear();
  await clock.pass(5 * MINUTE_MS);
  // The next process knows the name too.
  match(
    await verdictOf(namesChecks(state, hosts, lookup)[0]),
    /join\.example no longer .*\[a] blocks joins/,
  );
  known.add("join.example");
  await clock.pass(15_000);
  deepStrictEqual(faults.seen, ["observed ServerNameNotResolved", "gone ServerNameNotResolved"]);
});

Deno.test("after a start, reboots wait until a known name resolves, or is reported", async () => {
  for (const failures of [1, Infinity]) {
    const { state, clock } = new Fleet();
    await putResource(state, ResolvedName, { id: "join.example", spec: {} });
    let left = failures;
    const lookup = () => left-- > 0 ? Promise.reject(new Error("NXDOMAIN")) : Promise.resolve();
    await using faults = observe(clock, ...namesChecks(state, ["join.example"], lookup));
    await clock.pass(1);
    deepStrictEqual(faults.seen.splice(0), [HELD]);
    await clock.pass(MINUTE_MS);
    const reported = failures === 1 ? [] : ["observed ServerNameNotResolved"];
    deepStrictEqual(faults.seen, [...reported, RELEASED]);
  }
});

Deno.test("a hanging lookup of a name that never resolved holds no reboot", async () => {
  const { state, clock } = new Fleet();
  await putResource(state, ResolvedName, { id: "known.example", spec: {} });
  const timeout = Promise.withResolvers<void>();
  const lookup = (name: string) => name === "known.example" ? Promise.resolve() : timeout.promise;
  const hosts = ["air-gapped.example", "known.example"];
  await using faults = observe(clock, ...namesChecks(state, hosts, lookup));
  await clock.pass(1);
  timeout.reject(new Error("EAI_AGAIN"));
  deepStrictEqual(faults.seen, [HELD, RELEASED]);
});

Deno.test("a reported fault stays while its check cannot tell, and ends when it passes", async () => {
  const { clock } = new Fleet();
  let verdict: Verdict = { reason: ServerReason.ServerClockSkew("3 days behind"), machines: [] };
  await using faults = observe(clock, { everyMs: MINUTE_MS, rounds: 2, run: () => verdict });
  await clock.pass(MINUTE_MS);
  verdict = "unknown";
  await clock.pass(MINUTE_MS);
  deepStrictEqual(faults.seen, ["observed ServerClockSkew"]);
  verdict = "passed";
  await clock.pass(MINUTE_MS);
  deepStrictEqual(faults.seen, ["observed ServerClockSkew", "gone ServerClockSkew"]);
});

Deno.test("a jump of the clock repeats a check at once, beside one that hangs", async () => {
  const { clock } = new Fleet();
  let [offsetMs, runs] = [0, 0];
  const slow: SelfCheck = {
    everyMs: MINUTE_MS,
    rounds: 1,
    run: (signal) => clock.sleep(60 * MINUTE_MS, signal).then(() => "passed"),
  };
  const rare: SelfCheck = { ...slow, everyMs: 10 * MINUTE_MS, run: () => (runs++, "passed") };
  await using _ = observe({ ...clock, nowMs: () => clock.nowMs() + offsetMs }, slow, rare);
  await clock.pass(MINUTE_MS);
  strictEqual(runs, 1);
  offsetMs = -10 * MINUTE_MS;
  await clock.pass(15_000);
  strictEqual(runs, 2);
});

Deno.test("only the expired certificate of the join port explains a silent machine", async () => {
  const { state } = await new Fleet().put("a");
  const check = (api: number, join: number): Promise<string> =>
    verdictOf(certificatesCheck(state, () => [
      { port: 443, isForMachines: false, expiresMs: api },
      { port: 8090, isForMachines: true, expiresMs: join },
    ], () => 100));
  strictEqual(await check(NaN, 200), "passed");
  match(await check(0, 200), /port 443 expired at 1970-01-01 00:00 UTC \[]$/);
  match(await check(0, 0), /port 8090 expired .*\[a] blocks joins/);
});
