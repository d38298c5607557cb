// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Measures a staged upgrade of Talos and Kubernetes in three waves.
 *
 * Usage: `staged_upgrade_bench.ts [CLUSTERS…]`. Each number runs with a new server and two emulated
 * machines per cluster.
 *
 * @module
 */

import { systemClock } from "../../lib/base/clock.ts";
import { findResource } from "../../lib/cosi/typed.ts";
import {
  StagedCluster_State as State,
  StagedUpgradeService,
  StagedUpgradeSpec_Phase as Phase,
} from "../../proto/gen/batuta/staged_upgrade_pb.ts";
import { NodeUniqueTokenStatus } from "../../resources/link/link.ts";
import { Machine } from "../../resources/machine/machine.ts";
import { StagedUpgrade } from "../../resources/staged_upgrades/staged_upgrade.ts";
import { clustersIn, describeCounts } from "../../resources/staged_upgrades/summary.ts";
import { createChannel, createClient } from "../../lib/rpc/client.ts";
import { dialTcp } from "../../lib/rpc/stream/tcp.ts";
import type { ServerProcess } from "../support/server_process.ts";
import { countReady, createLabeledCluster, startFleetServer } from "../support/staged_fleet.ts";
import { cpuMs, report, residentKib, sized } from "./figures.ts";
import { logUnexpectedExit, untilAll } from "./fleet_client.ts";
import { startProgram } from "./line_process.ts";

const MACHINES_PER_CLUSTER = 2;
const MAX_CLUSTERS = 1_000;
const PHASE_MS = 25 * 60_000;
const POLL_MS = 1_000;

async function startUpgrade({ apiPort: port }: ServerProcess, concurrency: number): Promise<void> {
  const channel = createChannel({
    dial: (signal) => dialTcp({ hostname: "127.0.0.1", port, signal }),
    authority: `127.0.0.1:${port}`,
  });
  const versions = { talosVersion: "1.13.9", kubernetesVersion: "1.35.0" };
  const settings = {
    ...versions,
    selector: "env",
    waves: ["env=staging"],
    soakSeconds: 5,
    concurrency,
  };
  await createClient(StagedUpgradeService, channel).create({ name: "bench", settings })
    .finally(() => channel.close());
}

/** Waits until the staged upgrade has completed, and returns the server's peak RSS in KiB. */
async function follow({ state, pid }: ServerProcess, concurrency: number): Promise<number> {
  const deadlineMs = Date.now() + PHASE_MS;
  for (let mostKib = 0, shown = "";; await systemClock.sleep(POLL_MS)) {
    mostKib = Math.max(mostKib, await residentKib(pid));
    const spec = (await findResource(state, StagedUpgrade, "bench"))?.spec;
    if (spec?.phase === Phase.COMPLETED) return mostKib;
    if (spec?.phase !== Phase.RUNNING || Date.now() > deadlineMs) {
      throw new Error(`The staged upgrade did not complete: ${spec?.message}`);
    }
    if (clustersIn(spec, State.UPGRADING).length > concurrency) {
      throw new Error("The staged upgrade exceeded its concurrency limit");
    }
    if (shown !== describeCounts(spec)) console.error(shown = describeCounts(spec));
  }
}

async function measure(clusters: number): Promise<void> {
  const count = clusters * MACHINES_PER_CLUSTER;
  const name = `${clusters} clusters, ${count} machines`;
  const quarter = Math.ceil(clusters / 4);
  await using server = await startFleetServer();
  logUnexpectedExit(server);
  const { state, kernelArgs, pid } = server;
  await using cleanup = new AsyncDisposableStack();
  const lab = cleanup.adopt(startProgram("./fleet_machines.ts"), (one) => one.stop("kill"));
  await lab.ask({ kernelArgs, count, bindAddress: "127.0.0.1" });
  const signal = AbortSignal.timeout(PHASE_MS);
  await untilAll(state, { type: NodeUniqueTokenStatus, holds: () => true }, count, signal);
  const ids = (await state.list(Machine)).map(({ metadata }) => metadata.id);
  for (let at = 0; at < clusters; at++) {
    const env = at <= quarter ? "staging" : "prod";
    await createLabeledCluster(state, `c${at}`, env, ids.splice(0, MACHINES_PER_CLUSTER));
  }
  while (await countReady(state) < clusters) {
    signal.throwIfAborted();
    await systemClock.sleep(POLL_MS);
  }
  report(`${name}: RSS before the upgrade`, await residentKib(pid) / 1024, "MiB");
  const [startMs, serverMs, labMs] = [performance.now(), await cpuMs(pid), await cpuMs(lab.pid)];
  await startUpgrade(server, quarter);
  const mostKib = await follow(server, quarter);
  report(`${name}: three waves`, (performance.now() - startMs) / 1000, "s");
  report(`${name}: CPU`, (await cpuMs(pid) - serverMs) / 1000, "s", {
    peer: "emulated machines",
    peerValue: (await cpuMs(lab.pid) - labMs) / 1000,
  });
  report(`${name}: peak RSS`, mostKib / 1024, "MiB");
}

if (import.meta.main) {
  const sizes = Deno.args.length > 0 ? Deno.args : [sized("20", "3")];
  const wrong = sizes.find((size) =>
    !/^\d+$/.test(size) || Number(size) < 3 || Number(size) > MAX_CLUSTERS
  );
  if (wrong !== undefined) {
    throw new Error(
      `"${wrong}" is not a valid size: give a number of clusters from 3 to ${MAX_CLUSTERS}`,
    );
  }
  for (const size of sizes) await measure(Number(size));
}
