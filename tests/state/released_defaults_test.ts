// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// Release 0.6.0 runs without the key `defaults`. This server then starts with every protection on.

import { deepStrictEqual, match, ok } from "node:assert/strict";
import { findResource, findResources, putResource } from "../../lib/cosi/typed.ts";
import { EtcdBackup } from "../../resources/backup/etcd_backups.ts";
import { ConfigPatch } from "../../resources/config/config_patch.ts";
import { ConfigVerification } from "../../resources/config/config_verification.ts";
import { LABEL_CLUSTER } from "../../resources/labels.ts";
import { ClusterMaintenance } from "../../resources/maintenance/cluster_maintenance.ts";
import { DEADLINE_MS } from "../support/emulated_cluster.ts";
import { within } from "../support/server_process.ts";
import { countReady, createLabeledCluster } from "../support/staged_fleet.ts";
import { releaseTest } from "./release.ts";
import { countChanges, startRelease } from "./released_server.ts";

const MODULE = "machine: {kernel: {modules: [{name: dummy, parameters: [numdummies=2]}]}}";

await releaseTest("8d8cb508", async (source) => {
  await using cleanup = new AsyncDisposableStack();
  const keep = { last: 2, daily: 0, weekly: 0, monthly: 0 };
  const { site, ctl, install } = await startRelease(cleanup, source, 2, { keep });
  const { server, state, machines } = site;
  await createLabeledCluster(state, "shop", "shop", machines.map(({ uuid }) => uuid));
  await within(DEADLINE_MS, "the cluster is ready", async () => await countReady(state) === 1);
  const backUp = async () => /\w+\.snapshot/.exec(await ctl("backup create shop"))?.[0];
  const manual = [await backUp(), await backUp()];
  const windows = [{ cron: `0 ${(new Date().getUTCHours() + 12) % 24} * * *`, duration: "1h" }];
  await putResource(state, ClusterMaintenance, { id: "shop", spec: { windows } });
  const labels = { [LABEL_CLUSTER]: "shop" };
  await putResource(state, ConfigPatch, { id: "500-module", labels, spec: { data: MODULE } });
  await within(
    DEADLINE_MS,
    "the patch waits",
    async () => (await findResources(state, ConfigVerification)).length === 2,
  );
  const before = machines.map(countChanges);
  await server.end("SIGKILL");
  install();
  await server.start();

  const later: (string | undefined)[] = [];
  for (let count = 0; count < 4; count++) {
    await within(
      DEADLINE_MS,
      "a backup succeeds",
      () => backUp().then((name) => later.push(name) > 0, () => false),
    );
  }
  const list = async () =>
    (await findResources(state, EtcdBackup)).map(({ spec }) => spec.snapshot);
  // The first may date from the second of the upgrade, and is then preserved too.
  await within(
    DEADLINE_MS,
    "a later backup expires",
    async () => !(await list()).includes(later[1] ?? ""),
  );
  const listed = (await list()).filter((name) => name !== later[0]);
  deepStrictEqual(listed.sort(), [...manual, ...later.slice(2)].sort());
  const { spec } = await findResource(state, ClusterMaintenance, "shop") ?? {};
  match(spec?.pause?.reason ?? "", /may reboot one machine/);
  ok(spec?.windows.length === 1);
  deepStrictEqual(machines.map(countChanges), before);

  await putResource(state, ClusterMaintenance, { id: "shop", spec: {} });
  await within(
    DEADLINE_MS,
    "a canary reboots only after the resume",
    () =>
      machines.some((machine, at) => countChanges(machine).reboots > (before[at]?.reboots ?? 0)),
  );
}, "the waiting patch and the manual backups");
