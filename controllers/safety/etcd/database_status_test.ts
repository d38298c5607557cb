// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, ok, strictEqual } from "node:assert/strict";
import { findDatabaseProblem } from "./database_status.ts";
import { findQuorumRisk } from "./quorum.ts";
import { surveyEtcd } from "./survey.ts";
import { fakeTarget } from "./testing.ts";
import { createDatabases, GIB } from "./testing_databases.ts";

async function problemOf({ poll }: ReturnType<typeof createDatabases>): Promise<string> {
  const polled = await poll();
  ok(polled && (polled.retryAfterMs ?? Infinity) < 60_000);
  const { code = "none", message = "" } = findDatabaseProblem(polled.spec) ?? {};
  return `${code} ${message}`.trim();
}

Deno.test("an idle etcd costs one call in each poll, to each member in turn, and no write", async () => {
  const site = createDatabases("abc");
  site.etcd.inUse = 0.9 * GIB;
  const first = await site.poll();
  const asked: string[] = [];
  site.etcd.onStatus = (machine) => asked.push(machine);
  for (let polls = 0; polls < 3; polls++) {
    site.world.nowMs += first?.retryAfterMs ?? 0;
    site.etcd.inUse += 1 << 20;
    deepStrictEqual((await site.poll())?.spec, first?.spec);
  }
  deepStrictEqual(asked.sort(), [..."abc"]);
});

Deno.test("an alarm names its member, and stands while no member answers", async () => {
  const site = createDatabases("abc");
  strictEqual(await problemOf(site), "none");
  site.etcd.alarms.push({ memberId: 2n, type: "NOSPACE" });
  match(await problemOf(site), /^EtcdNoSpace .* NOSPACE on b; .* a defragmentation ends/);
  site.etcd.alarms.push({ memberId: 3n, type: "CORRUPT" }, { memberId: 9n, type: "CORRUPT" });
  match(await problemOf(site), /^EtcdCorrupt .* CORRUPT on c, member 0000000000000009$/);
  site.etcd.alarms = [];
  site.etcd.silent = "abc";
  match(await problemOf(site), /^EtcdCorrupt/);
  site.etcd.silent = "ab";
  strictEqual(await problemOf(site), "none");
});

Deno.test("the warning at 80% follows the quota with which the member has booted", async () => {
  const site = createDatabases("a");
  site.etcd.sizes.a = 1.59 * GIB;
  strictEqual(await problemOf(site), "none");
  site.etcd.sizes.a = 1.6 * GIB;
  match(await problemOf(site), /^EtcdNearQuota .* on a takes 1.6 GiB of its quota of 2 GiB/);
  site.setQuota(8 * GIB);
  match(await problemOf(site), /^EtcdNearQuota/);
  site.reboot("a");
  strictEqual(await problemOf(site), "none");
});

Deno.test("only the member that CORRUPT names is missing from the quorum", async () => {
  const { etcd, talos } = createDatabases("abc");
  const mayReboot = async (): Promise<string> => {
    const survey = await surveyEtcd(
      talos,
      [..."abc"].map(fakeTarget),
      new AbortController().signal,
    );
    return [..."abc"].filter((reboots) => !findQuorumRisk(survey, { reboots })).join("");
  };
  etcd.alarms = [{ memberId: 2n, type: "NOSPACE" }];
  strictEqual(await mayReboot(), "abc");
  etcd.alarms = [{ memberId: 2n, type: "CORRUPT" }];
  strictEqual(await mayReboot(), "b");
});
