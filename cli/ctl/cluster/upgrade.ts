// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta ctl cluster upgrade`: changes the versions of a cluster and follows its machines. @module */

import { CodedError } from "../../../base/errors.ts";
import { sh } from "../../../base/shell.ts";
import type { LiveView, Resource } from "../../../cosi/resource.ts";
import { RawResource } from "../../../cosi/state/raw_resource.ts";
import { draftOf, replaceResource, selectionOf } from "../../../cosi/typed.ts";
import type { State } from "../../../cosi/state/state.ts";
import { RolloutBlocker_Kind as Blocker } from "../../../proto/gen/batuta/progress_pb.ts";
import { TrialService } from "../../../proto/gen/batuta/trial_pb.ts";
import { ManagementService } from "../../../proto/gen/omni/management_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine_status.ts";
import { MachineSet } from "../../../resources/cluster/machine_set.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set_node.ts";
import {
  applyUpgradeRequest,
  preCheckEnforcement,
  type UpgradeRequest,
} from "../../../resources/cluster/upgrade_request.ts";
import { KubernetesUpgradeStatus } from "../../../resources/kubernetes/kubernetes_upgrade_status.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { MachineUpgrade } from "../../../resources/machine/machine_upgrade.ts";
import { hasSameMinors, leavesPatchesToChannel } from "../../../resources/release/channel.ts";
import { hasChanged } from "../../../resources/rules.ts";
import { TalosUpgradeStatus } from "../../../resources/talos/talos_upgrade_status.ts";
import { isSameVersions, type Versions } from "../../../resources/talos/upgrade_path.ts";
import { type Channel, createClient } from "../../../rpc/client.ts";
import { writeOutput } from "../../output_write.ts";
import { progressFrames, type Server } from "../answers.ts";
import { getCluster } from "./list.ts";
import { reviewUpgradeRisks } from "./upgrade_risks.ts";
import { renderLogs, renderPlan } from "./upgrade_view.ts";
import { type ConnectOptions, withState } from "../connect.ts";
import { firstFrame, liveFrames } from "../live_view.ts";
import type { RiskOptions } from "../plan/risks.ts";
import { readTimeout } from "../usage.ts";
import { oneLine } from "../../../base/words.ts";
import type { WaitOptions } from "../wait_options.ts";

interface UpgradeOptions extends ConnectOptions, UpgradeRequest, RiskOptions, WaitOptions {
  readonly dryRun?: boolean;
}

/** A failure must last this long to count, because `--retry` takes a moment to clear the old one. */
const FAILED_MS = 3_000;

/** Shows the plan, writes the versions, and follows until the upgrade has ended or stopped. */
export async function runClusterUpgrade(word: string, options: UpgradeOptions): Promise<void> {
  const waitMs = readTimeout(options.timeout);
  await withState(options, async (state, channel) => {
    const id = await getCluster(state, word);
    let wanted: Versions | undefined;
    for await (const { view } of frames(state, id)) {
      const cluster = clusterIn(view, id);
      const next = applyUpgradeRequest(cluster, view, options, new Date());
      const isChange = hasChanged([cluster.spec, cluster.metadata.annotations], [
        next.spec,
        next.annotations,
      ]);
      const isOfChannel = leavesPatchesToChannel(cluster.metadata) &&
        hasSameMinors(cluster.spec, next.spec);
      if (!isOfChannel && !isSameVersions(cluster.spec, next.spec)) {
        await refuseManaged({ state, channel }, id);
      }
      if (isChange) await check(channel, cluster, next, view);
      writeOutput(renderPlan(view, id, next.spec));
      if (isChange) {
        await reviewUpgradeRisks(channel, draftOf(Cluster, cluster.metadata, next), options);
      }
      if (options.dryRun) return writeOutput("nothing was changed (dry run)\n");
      if (isChange) await replaceResource(state, Cluster, cluster, next);
      wanted = next.spec;
      break;
    }
    if (options.wait && wanted) await follow({ state, channel }, id, wanted, Date.now() + waitMs);
  });
}

/** The source would set the versions back, and machines would reboot twice for nothing. */
async function refuseManaged(server: Server, id: string): Promise<void> {
  const { activeSource } = await firstFrame(progressFrames(server, id));
  if (activeSource === "") return;
  throw new CodedError(
    "failedPrecondition",
    `Cannot change the versions of cluster "${id}": the git source "${activeSource}" manages it and would set them back; ` +
      `change them in its repository, or first run "${sh`batuta ctl source pause ${activeSource}`}"`,
  );
}

function frames(state: State, id: string) {
  const own = selectionOf({ [LABEL_CLUSTER]: id });
  return liveFrames(state, [
    [Cluster],
    [TalosUpgradeStatus],
    [KubernetesUpgradeStatus],
    ...[MachineUpgrade, ClusterMachineStatus, MachineSet, MachineSetNode].map((type) =>
      [type, own] as const
    ),
  ]);
}

function clusterIn(view: LiveView, id: string): Resource<typeof Cluster> {
  const cluster = view(Cluster).get(id);
  if (cluster?.metadata.phase === "running") return cluster;
  throw new CodedError("notFound", `Cluster "${id}" is being removed`);
}

/** Validates the change on the server first, so that no plan is shown for a refused change. */
async function check(
  channel: Channel,
  cluster: Resource<typeof Cluster>,
  next: ReturnType<typeof applyUpgradeRequest>,
  view: LiveView,
): Promise<void> {
  const { metadata, protoSpec, yamlSpec } = draftOf(Cluster, cluster.metadata, next);
  const { refusal } = await createClient(TrialService, channel).apply({
    resources: [new RawResource(metadata, protoSpec, yamlSpec).wire],
  });
  if (refusal !== "") throw new CodedError("invalidArgument", refusal);
  const newVersion = next.spec.kubernetesVersion;
  const weight = preCheckEnforcement(cluster, view, next.spec);
  if (weight === "none") return;
  const { ok, reason } = await createClient(ManagementService, channel).kubernetesUpgradePreChecks({
    newVersion,
  }, { metadata: { context: metadata.id } });
  if (ok) return;
  if (weight === "binding") {
    throw new CodedError(
      "failedPrecondition",
      `Cannot upgrade Kubernetes to ${newVersion}: ${oneLine(reason)}`,
    );
  }
  writeOutput(
    `The Kubernetes pre-checks run again after the Talos upgrade; they currently fail: ${
      oneLine(reason)
    }\n`,
  );
}

/** An upgrade is not held up by machines that it has not changed, or by manifest groups. */
const AWAITED = [Blocker.RECONCILE, Blocker.UPGRADE, Blocker.HEALTH_GATE];

/** Asks again, because the progress of a large cluster is updated only every few seconds. */
async function hasFailed(server: Server, id: string): Promise<boolean> {
  const { blockers } = await firstFrame(progressFrames(server, id));
  return blockers.some(({ kind, isFailure }) => isFailure && AWAITED.includes(kind));
}

async function follow(
  server: Server,
  id: string,
  wanted: Versions,
  untilMs: number,
): Promise<void> {
  let [shown, lastOkMs] = ["", Date.now()];
  for await (const { view: { phase, upgrade, blockers } } of progressFrames(server, id)) {
    if (phase !== "running" || upgrade === undefined) {
      throw new CodedError("notFound", `Cluster "${id}" is being removed`);
    }
    if (!isSameVersions(upgrade, wanted)) {
      throw new CodedError(
        "aborted",
        `The upgrade of cluster "${id}" was aborted or replaced: someone else has set it to Talos ${upgrade.talosVersion} and Kubernetes ${upgrade.kubernetesVersion}`,
      );
    }
    // The upgrade ends only when the last machine has passed its gate.
    const blocker = blockers.find(({ kind }) => AWAITED.includes(kind));
    const text = upgrade.isDone && blocker ? oneLine(blocker.message) : upgrade.text;
    const error = upgrade.isDone && blocker?.isFailure ? text : upgrade.error;
    if (text !== shown) writeOutput(`${new Date().toTimeString().slice(0, 8)} ${text}\n`);
    shown = text;
    if (blocker === undefined) return;
    if (error === "") lastOkMs = Date.now();
    if (Date.now() - lastOkMs > FAILED_MS && await hasFailed(server, id)) {
      writeOutput(renderLogs(await firstFrame(frames(server.state, id))));
      throw new CodedError(
        "failedPrecondition",
        `The upgrade of cluster "${id}" has stopped (--abort rolls it back): ${error}`,
      );
    }
    if (Date.now() >= untilMs) {
      throw new CodedError(
        "deadlineExceeded",
        `The upgrade of cluster "${id}" did not finish in time; it continues on the server`,
      );
    }
  }
}
