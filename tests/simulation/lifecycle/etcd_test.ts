// SPDX-License-Identifier: AGPL-3.0-or-later

/** A fragmented, full or corrupt etcd, as its user sees and repairs it. @module */

import { deepStrictEqual, match, ok, strictEqual } from "node:assert/strict";
import { LoadBalancerConfig } from "../../../resources/cluster/cluster_endpoint.ts";
import { ClusterStatus } from "../../../resources/cluster/cluster_statuses.ts";
import { EtcdDefragmentationStatus } from "../../../resources/cluster/etcd_database.ts";
import { fullTest } from "../../support/full_tier.ts";
import { readExample, splitCommands } from "../../support/manual_pages.ts";
import { QUOTA_BYTES } from "../world/databases.ts";
import { type Fixture, startFixture } from "../world/fixture.ts";

const GUIDE = "docs/operate/troubleshooting.md";

const SMALL = { workers: 0, spares: 0 };
const MANUAL = { ...SMALL, risks: { automaticDefragmentation: false } };

function listSizesInMib({ world: { etcd, databases } }: Fixture): number[] {
  return etcd.members.map((member) => databases.sizeOf(member) / 1024 ** 2);
}

Deno.test("a requested defragmentation outlasts a crash of the server", async () => {
  await using fixture = await startFixture(MANUAL);
  const { site, world } = fixture;
  const countListed = (): number => world.get(LoadBalancerConfig).spec.endpoints.length;
  world.databases.fragment(world.etcd.members);
  await fixture.ctl("cluster defragment one --no-wait");
  await site.until("an API server has left", () => countListed() === 2);
  await fixture.restartServer();
  await site.until("the run has ended", () => !world.get(EtcdDefragmentationStatus).spec.run);
  await site.until("all API servers are listed", () => countListed() === 3);
  deepStrictEqual(listSizesInMib(fixture), [50, 50, 50]);
});

fullTest(
  "an etcd that old revisions fill is a problem everywhere, until it is compacted",
  async () => {
    await using fixture = await startFixture(MANUAL);
    const { site, world } = fixture;
    fixture.fillEtcd();
    await site.until("the cluster is not ready", () => !world.get(ClusterStatus).spec.ready);
    await fixture.wait(0.5);
    match(await fixture.ctl("explain"), /alarm\s+NOSPACE/);
    match(await fixture.refused("cluster status one --timeout=0"), /not ready[^]* alarm NOSPACE/);
    match(await fixture.refused("doctor"), /SERIOUS\s+cluster one: etcd refuses all writes/);
    match(await fixture.ctl("cluster defragment one"), /the alarm NOSPACE is disarmed/);
    strictEqual(world.databases.alarms.size, 0);
    deepStrictEqual(listSizesInMib(fixture), [50, 50, 50]);
  },
);

Deno.test("a corrupt member stays alarmed, and can be removed", async () => {
  await using fixture = await startFixture(MANUAL);
  const { site, world: { databases, etcd, nowMs } } = fixture;
  const { member } = fixture.machine("cp-1");
  ok(member);
  databases.alarms.set("CORRUPT", { memberId: member.id, sinceMs: nowMs });
  await fixture.wait(1);
  match(await fixture.refused("cluster defragment one"), /alarm CORRUPT/);
  fixture.losses.judgesDrains = false;
  await fixture.ctl("cluster set one --drain none");
  await fixture.remove("cp-1");
  await site.until("the member has left", () => !etcd.members.includes(member));
  ok(databases.alarms.has("CORRUPT"));
});

Deno.test("a full etcd recovers by itself beside a dead machine that has left it", async () => {
  await using fixture = await startFixture(SMALL);
  const { site, world: { databases, etcd } } = fixture;
  fixture.kill("cp-3");
  await fixture.wait(2);
  await fixture.remove("cp-3");
  await site.until("the member has left", () => etcd.members.length === 2);
  fixture.fillEtcd();
  await site.until("the alarm is disarmed", () => databases.alarms.size === 0);
  deepStrictEqual(listSizesInMib(fixture), [50, 50]);
});

fullTest("the guide's commands raise the quota of an etcd that its data fills", async () => {
  await using fixture = await startFixture(SMALL);
  const { site, world: { databases } } = fixture;
  Object.defineProperty(databases, "inUseBytes", { value: QUOTA_BYTES });
  fixture.fillEtcd();
  await site.until(
    "the server gives up",
    () => site.server?.waits.some(({ reason }) => /only a larger quota/.test(reason)) ?? false,
  );
  await fixture.wait(0.5);
  match(await fixture.ctl("explain"), /alarm\s+NOSPACE [^]* only\s+a\s+larger\s+quota/);
  // A full etcd evicts no pod.
  fixture.losses.judgesDrains = false;
  fixture.commandTimeoutMinutes = 60;
  const names = new Map([["prod", "one"], ["etcd-quota.yaml", "FILE"]]);
  for (const words of splitCommands(readExample(GUIDE, "patch create etcd-quota"))) {
    const line = words.slice(2).map((word) => names.get(word) ?? word).join(" ");
    await fixture.ctl(line, readExample(GUIDE, "# etcd-quota.yaml"));
  }
  strictEqual(databases.alarms.size, 0);
  for (const plane of site.controlPlanes) {
    match(plane.config?.text ?? "", /quota-backend-bytes: "4294967296"/);
    strictEqual(site.calls.to(plane, "reboot").length, 1);
  }
});
