// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

/** Restores and restarts of etcd on the Talos minors that differ in its life cycle. @module */

import { deepStrictEqual, match, ok, rejects, strictEqual } from "node:assert/strict";
import { ETCD_RESTART } from "../../lab/etcd/controllers.ts";
import { findResource, putResource } from "../../lib/cosi/typed.ts";
import { EtcdRecovery, EtcdRecoveryStatus } from "../../resources/backup/etcd_recovery.ts";
import { ConfigPatch } from "../../resources/config/config_patch.ts";
import { ConfigRollback } from "../../resources/config/config_rollback.ts";
import { LABEL_CLUSTER, LABEL_MACHINE_SET } from "../../resources/labels.ts";
import { RotateTalosCA } from "../../resources/rotation/rotation.ts";
import { LAST_KNOWN_MINOR } from "../../resources/talos/minors.ts";
import { type BackupSite, startBackupSite } from "../support/backup_site.ts";
import { CLUSTER } from "../support/emulated_cluster.ts";
import { listResources } from "../support/server_process.ts";
import { mark, names, recovers, restoresByNewSet, restoresInPlace } from "./restore_steps.ts";

async function start(
  cleanup: AsyncDisposableStack,
  size: number,
  versions: { readonly talos: string; readonly upgrade?: string },
): Promise<BackupSite> {
  const folder = await Deno.makeTempDir();
  cleanup.defer(() => Deno.remove(folder, { recursive: true }));
  return cleanup.use(await startBackupSite(size, { folder }, undefined, versions));
}

function countCalls({ controlPlanes }: BackupSite, name: string): number[] {
  return controlPlanes.map(({ calls }) => calls.get(name) ?? 0);
}

async function backUpAndRestore(site: BackupSite): Promise<void> {
  mark(site, true);
  await site.run(0, "backup create");
  await restoresInPlace(site);
  await site.until(
    "the control planes are ready",
    () => site.controlPlanes.every((machine) => machine.view().isReady),
  );
}

async function setEtcdFlag({ server, controlPlanes }: BackupSite, flag: string): Promise<void> {
  const args = `extraArgs: {${flag}: "2000"}`;
  const data = controlPlanes[0]?.config?.includes("kind: EtcdMemberConfig")
    ? `{apiVersion: v1alpha1, kind: EtcdMemberConfig, ${args}}`
    : `cluster: {etcd: {${args}}}`;
  const labels = { [LABEL_CLUSTER]: CLUSTER, [LABEL_MACHINE_SET]: `${CLUSTER}-control-planes` };
  await putResource(server.state, ConfigPatch, { id: "etcd", spec: { data }, labels });
}

async function rollOutEtcdFlag(site: BackupSite): Promise<void> {
  const { etcd, changed } = site.cluster;
  let hasLostQuorum = false;
  const stop = changed.subscribe(() => hasLostQuorum ||= !etcd.hasQuorum());
  await setEtcdFlag(site, "election-timeout");
  await site.until(
    "every member has the flag",
    () => site.controlPlanes.every(({ config }) => config?.includes("election-timeout")),
  );
  await site.run(0, "rollout status", "--wait");
  stop();
  strictEqual(hasLostQuorum, false);
}

Deno.test("etcd is restored on Talos 1.15", async () => {
  await using cleanup = new AsyncDisposableStack();
  const site = await start(cleanup, 3, { talos: "1.15.0" });
  await backUpAndRestore(site);
});

Deno.test("etcd starts from a bootstrapSpec, and is recovered, on Talos 1.15", async () => {
  await using cleanup = new AsyncDisposableStack();
  const site = await start(cleanup, 3, { talos: "1.15.0" });
  await backUpAndRestore(site);
  await restoresByNewSet(site);
  await recovers(site);
});

Deno.test("Talos 1.15 restarts etcd in turn, and a flag that it denies is rolled back", async () => {
  await using cleanup = new AsyncDisposableStack();
  const site = await start(cleanup, 3, { talos: "1.15.0" });
  const boots = site.controlPlanes.map(({ bootId }) => bootId);
  await rollOutEtcdFlag(site);
  deepStrictEqual(countCalls(site, ETCD_RESTART), [1, 1, 1]);
  await setEtcdFlag(site, "data-dir");
  const reached = new Set<string>();
  await site.until("the patch is rolled back", async () => {
    for (const { uuid, config } of site.controlPlanes) {
      if (config?.includes("data-dir")) reached.add(uuid);
    }
    const rollbacks = await listResources(site.server.state, ConfigRollback);
    return rollbacks.some(({ spec }) => spec.isComplete);
  });
  strictEqual(reached.size, 1);
  deepStrictEqual(site.controlPlanes.map(({ bootId }) => bootId), boots);
});

Deno.test("etcd is restored while the control planes run Talos 1.14 and 1.15", async () => {
  await using cleanup = new AsyncDisposableStack();
  const site = await start(cleanup, 3, {
    talos: "1.14.0",
    upgrade: "1.15.0",
  });
  const listVersions = () => site.controlPlanes.map((machine) => machine.view().version);
  await site.run(0, "upgrade", "--talos", "1.15.0", "--yes", "--no-wait");
  await site.until("a control plane boots the new Talos", () => listVersions().includes("v1.15.0"));
  await site.run(0, "rollout pause");
  await site.until(
    "it is upgraded",
    () =>
      listVersions().includes("v1.15.0") &&
      site.controlPlanes.every((machine) => machine.view().isReady),
  );
  await backUpAndRestore(site);
  deepStrictEqual(new Set(listVersions()), new Set(["v1.14.0", "v1.15.0"]));
});

Deno.test(
  "an unknown Talos is refused restores and CA rotations, and stays manageable",
  async () => {
    const talos = `1.${LAST_KNOWN_MINOR + 1}.0`;
    await using cleanup = new AsyncDisposableStack();
    const site = await start(cleanup, 1, { talos });
    const { server: { state }, controlPlanes, worker } = site;
    // After a wipe, the server would not recognize that the machine waits for a bootstrap.
    for (const { quirks } of controlPlanes) quirks.hasUnknownEtcdPhase = true;
    await site.run(0, "backup create");
    const byHand = /does not\s+know[^]*talosctl\s+bootstrap\s+--recover-from/;
    match(await site.run(1, "backup restore", "latest", "--yes"), byHand);
    match(await site.run(1, "recover", "--yes"), byHand);
    const [snapshot = ""] = await names(site);
    await putResource(state, EtcdRecovery, { id: CLUSTER, spec: { request: "api", snapshot } });
    await site.until("the request is refused", async () => {
      const { answer } = (await findResource(state, EtcdRecoveryStatus, CLUSTER))?.spec ?? {};
      return answer?.request === "api" && byHand.test(answer.problems.join());
    });
    await rejects(
      putResource(state, RotateTalosCA, { id: CLUSTER, spec: {} }),
      /talosctl rotate-ca/,
    );
    match(await site.run(1, "rotate", "kubernetes-ca", "--yes"), /talosctl\s+rotate-ca/);
    await site.run(0, "scale", "--workers", "0", "--yes");
    ok(worker.calls.has("Reset"));
    deepStrictEqual(countCalls(site, "Reset"), [0]);
  },
);
