// SPDX-License-Identifier: AGPL-3.0-or-later

/** A new installation with three control planes whose etcd has a small quota. @module */

import { strictEqual } from "node:assert/strict";
import { findResource, putResource } from "../../lib/cosi/typed.ts";
import { hardwareOf } from "../../lab/hardware.ts";
import type { World } from "../../lab/world.ts";
import { EtcdDefragmentationStatus } from "../../resources/cluster/etcd_database.ts";
import { ConfigPatch } from "../../resources/config/config_patch.ts";
import { LABEL_CLUSTER, LABEL_MACHINE_SET } from "../../resources/labels.ts";
import { untilControllers } from "../support/controller_waits.ts";
import {
  CLUSTER,
  createCluster,
  DEADLINE_MS,
  isReady,
  untilInventoried,
} from "../support/emulated_cluster.ts";
import { ctl } from "../support/server_process.ts";
import { startSite } from "../support/site.ts";

export const MIB = 1 << 20;
export const QUOTA_BYTES = 128 * MIB;

const SETTINGS = {
  kubernetesReleases: { discover: false },
  etcdBackup: { defaultInterval: "0s" },
  serverBackup: { interval: "0s" },
};

/** Starts the server, and returns when the cluster is ready. */
export async function startFullEtcdSite(cleanup: AsyncDisposableStack, world: World) {
  const { server, state, startMachine } = await startSite(cleanup, 0, {
    world,
    settings: SETTINGS,
  });
  const machines = [1, 2, 3].map((number) =>
    startMachine({ hardware: hardwareOf("etcd", number) })
  );
  const until = (what: string, holds: () => boolean | Promise<boolean>): Promise<void> =>
    untilControllers(state, DEADLINE_MS, what, holds);
  const run = async (...args: string[]): Promise<void> => {
    const [code, output] = await ctl(server, ...args);
    strictEqual(code, 0, `${args.join(" ")}: ${output}`);
  };
  for (const { uuid } of machines) await untilInventoried(state, uuid);
  await putResource(state, ConfigPatch, {
    id: "100-quota",
    labels: { [LABEL_CLUSTER]: CLUSTER, [LABEL_MACHINE_SET]: `${CLUSTER}-control-planes` },
    spec: { data: `cluster: {etcd: {extraArgs: {quota-backend-bytes: "${QUOTA_BYTES}"}}}` },
  });
  await createCluster(state, machines.map(({ uuid }) => uuid));
  await until("the cluster is ready", () => isReady(state));
  return {
    state,
    machines,
    until,
    run,
    status: async () => (await findResource(state, EtcdDefragmentationStatus, CLUSTER))?.spec,
    readMetrics: async () =>
      await (await fetch(`http://127.0.0.1:${server.apiPort}/metrics`)).text(),
  };
}
