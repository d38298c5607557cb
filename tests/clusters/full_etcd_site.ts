// SPDX-License-Identifier: AGPL-3.0-or-later

/** A new installation with three control planes whose etcd has a small quota. @module */

import { strictEqual } from "node:assert/strict";
import { findResource, putResource } from "../../lib/cosi/typed.ts";
import { hardwareOf } from "../../lab/hardware.ts";
import type { World } from "../../lab/world.ts";
import { EtcdDefragmentationStatus } from "../../resources/cluster/etcd_database.ts";
import { ConfigPatch } from "../../resources/config/config_patch.ts";
import { LABEL_CLUSTER, LABEL_MACHINE_SET } from "../../resources/labels.ts";
import { listWaits, untilControllers } from "../support/controller_waits.ts";
import {
  CLUSTER,
  createCluster,
  DEADLINE_MS,
  isReady,
  untilInventoried,
} from "../support/emulated_cluster.ts";
import { readExample, splitCommands } from "../support/manual_pages.ts";
import { ctl } from "../support/server_process.ts";
import { startSite } from "../support/site.ts";

export const MIB = 1 << 20;
export const QUOTA_BYTES = 128 * MIB;

const GUIDE = "docs/operate/troubleshooting.md";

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
  // While etcd is full, each control plane spends a minute in the health gate.
  const until = (what: string, holds: () => boolean | Promise<boolean>): Promise<void> =>
    untilControllers(state, 2 * DEADLINE_MS, what, holds);
  /** Runs `batuta ctl`, checks its exit code, and returns its output on one line. */
  const run = async (code: number, ...args: string[]): Promise<string> => {
    let result: [number, string] | undefined;
    void ctl(server, ...args).then((ended) => result = ended);
    await until(`ctl ${args.join(" ")} ends`, () => result !== undefined);
    strictEqual(result?.[0], code, `${args.join(" ")}: ${result?.[1]}`);
    return result?.[1].replaceAll(/\s+/g, " ") ?? "";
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
    server,
    state,
    machines,
    cluster: world.cluster([...world.clusters().keys()].find(Boolean) ?? ""),
    until,
    run,
    status: async () => (await findResource(state, EtcdDefragmentationStatus, CLUSTER))?.spec,
    untilReported: (code: string, text = /./) =>
      until(
        `${code} is reported`,
        async () =>
          (await listWaits(state)).some((each) => each.code === code && text.test(each.reason)),
      ),
    /** Runs the commands with which the troubleshooting guide raises the quota. */
    raiseQuota: async (): Promise<void> => {
      await run(0, "cluster", "set", CLUSTER, "--control-plane-watch", "0s");
      const file = await Deno.makeTempFile();
      cleanup.defer(() => Deno.remove(file));
      await Deno.writeTextFile(file, readExample(GUIDE, "# etcd-quota.yaml"));
      const names = new Map([["prod", CLUSTER], ["etcd-quota.yaml", file]]);
      for (const words of splitCommands(readExample(GUIDE, "patch create etcd-quota"))) {
        await run(0, ...words.slice(2).map((word) => names.get(word) ?? word));
      }
    },
  };
}
