// SPDX-License-Identifier: AGPL-3.0-or-later

import { match, strictEqual } from "node:assert/strict";
import { RemovalStep } from "../../../proto/gen/batuta/controller_state_pb.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { ANNOTATION_ETCD_HEALTH } from "../../../resources/labels.ts";
import { GIB } from "./testing_databases.ts";
import { createSite, type Site } from "./testing_defragmentation.ts";

function fillWithHistory(site: Site): void {
  site.fill(1.99 * GIB);
  site.history.bytes = 1.9 * GIB;
}

/** Switches the machine `d` off, and removes its etcd member. */
function loseMember({ world, etcd }: Site, removalStep: RemovalStep): void {
  const spec = { ready: false, isRemoved: removalStep !== RemovalStep.NONE, removalStep };
  world.put(ClusterMachineStatus, "d", spec, {
    [ANNOTATION_ETCD_HEALTH]: "the machine is unreachable",
  });
  etcd.former = etcd.silent = "d";
}

Deno.test("an etcd that old revisions fill recovers, if one member takes the compaction", async () => {
  for (const unreachable of ["", "ab"]) {
    const site = createSite();
    site.history.unreachable = unreachable;
    fillWithHistory(site);
    strictEqual(await site.pass(100), "b c a disarm");
  }
});

Deno.test("free pages end the alarm even if no member takes the compaction", async () => {
  const site = createSite();
  site.history.unreachable = "abc";
  site.fill(0.3 * GIB);
  strictEqual(await site.pass(100), "b c a disarm");
});

Deno.test("a failed compaction is named and retried, without blocking a member again", async () => {
  const site = createSite();
  site.history.unreachable = "abc";
  fillWithHistory(site);
  strictEqual(await site.pass(900), "b c a");
  match((await site.status())?.error ?? "", /cannot compact etcd \(on .: Connection refused\)/);
  site.history.unreachable = "";
  strictEqual(await site.pass(400), "b c a b c a disarm");
});

Deno.test("an etcd that Events fill recovers an hour later, when they have expired", async () => {
  const site = createSite();
  site.fill(1.99 * GIB);
  strictEqual(await site.pass(100), "b c a");
  site.history.bytes = GIB;
  strictEqual(await site.pass(3_400), "b c a");
  strictEqual(await site.pass(300), "b c a b c a disarm");
});

Deno.test("a defragmentation that freed nothing does not hold one of a file that has grown", async () => {
  const site = createSite("a");
  site.etcd.sizes.a = site.etcd.inUse;
  site.request();
  strictEqual(await site.pass(100), "a");
  site.fill(site.etcd.inUse);
  strictEqual(await site.pass(100), "a a disarm");
});

Deno.test("a full etcd waits for no machine that is not its member", async () => {
  for (const step of [RemovalStep.NONE, RemovalStep.ETCD, RemovalStep.RESET]) {
    const site = createSite("abcd");
    await site.poll();
    loseMember(site, step);
    fillWithHistory(site);
    strictEqual(await site.pass(100), "b c a disarm", RemovalStep[step]);
  }
});

Deno.test("a routine defragmentation waits for a leaving machine, but not for a departed one", async () => {
  const site = createSite("abcd");
  loseMember(site, RemovalStep.ETCD);
  strictEqual(await site.pass(100), "");
  loseMember(site, RemovalStep.RESET);
  strictEqual(await site.pass(150), "b c a");
});

Deno.test("a disk without room for the old revisions holds only the defragmentation", async () => {
  const site = createSite();
  site.hooks.freeBytes = GIB;
  fillWithHistory(site);
  strictEqual(await site.pass(100), "");
  strictEqual(site.history.bytes, 0);
  // The members report the freed pages.
  site.etcd.inUse -= site.history.compactedBytes;
  site.history.compactedBytes = 0;
  strictEqual(await site.pass(100), "b c a disarm");
});
