// SPDX-License-Identifier: AGPL-3.0-or-later

/** Extends a preview to a plan, with host names, further warnings and a fingerprint. @module */

import { createHash } from "node:crypto";
import { create } from "@bufbuild/protobuf";
import { checkDisks, physicalDisksOf } from "../../controllers/config/install/usable_disks.ts";
import { parseMachineId } from "../../lib/base/ids.ts";
import { MachineInstallDiskStatus } from "../../resources/machine/installation.ts";
import { LABEL_MACHINE } from "../../resources/labels.ts";
import { refOf } from "../../lib/cosi/resource.ts";
import type { ResourceDraft } from "../../lib/cosi/state/state.ts";
import { peekResource, type StateView } from "../../lib/cosi/typed.ts";
import { type ChangePlan, ChangePlanSchema } from "../../proto/gen/batuta/change_set_pb.ts";
import {
  type Action,
  ActionSchema,
  type PreviewReply,
  Weight,
} from "../../proto/gen/batuta/preview_pb.ts";
import type { InstallDisk } from "../../proto/gen/batuta/disk_pb.ts";
import { ConfigSecret } from "../../resources/config/config_secret.ts";
import { MachineStatus } from "../../resources/machine/machine.ts";
import { RiskAcknowledgement } from "../../resources/risk/risk.ts";
import { managerOf } from "../../resources/git_sources/managed.ts";
import type { Trial } from "../view/preview/trial.ts";
import { findUnusedPatches } from "./unused_patches.ts";
import { describeContent, hasNoKnownFormat, identifyDisks } from "../../resources/machine/disks.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";

/** Builds the plan, without the diffs of its resources. */
export function planOf(trial: Trial, preview: PreviewReply): ChangePlan {
  const warnings = findUnusedPatches(trial.context)
    .map((warning) => create(ActionSchema, { ...warning, isWarning: true }));
  const managers = new Map(
    trial.steps.map(({ index, replaced }) => [index, replaced && managerOf(replaced.metadata)]),
  );
  return create(ChangePlanSchema, {
    preview: { ...preview, actions: [...preview.actions, ...warnings, ...warnOfLocks(trial)] },
    resources: trial.versions.map(({ ref }, index) => ({
      ...ref && { ref },
      outcome: trial.outcomes[index] ?? "",
      manager: managers.get(index) ?? "",
    })),
    hostnames: hostnamesOf(trial, preview),
    fingerprint: fingerprintOf(trial, preview),
  });
}

function warnOfLocks({ lockedClusters }: Trial): Action[] {
  return [...lockedClusters].map((name) =>
    create(ActionSchema, {
      ref: refOf(Cluster, name),
      text: `cluster ${name} refuses this change until its adoption is finished`,
      isWarning: true,
    })
  );
}

function hostnamesOf(
  { context, versions }: Trial,
  { actions, effects, risks, installDisks }: PreviewReply,
): Record<string, string> {
  const ids = new Set([
    ...versions.flatMap(({ ref }) => ref && parseMachineId(ref.id) === ref.id ? ref.id : []),
    ...[...actions, ...effects, ...risks].flatMap(({ machines }) => machines),
  ]);
  return Object.fromEntries([...ids].flatMap((id) => {
    const ref = refOf(MachineStatus, id);
    const status = id in installDisks && context.before.peek(ref) || context.filteredView.look(ref);
    const name = typeof status !== "string" &&
      status.decode(MachineStatus.schema).network?.hostname;
    return name ? [[id, name]] : [];
  }));
}

/** Leaves out warnings and reboots, which depend on the health of machines at the moment. */
function fingerprintOf(
  { steps, context }: Trial,
  { actions, problems, installDisks }: PreviewReply,
): string {
  const hash = createHash("sha256");
  const contentOf = (draft: ResourceDraft | undefined): unknown =>
    draft && [
      ...[draft.metadata.labels, draft.metadata.annotations].map((pairs) =>
        Object.entries(pairs).sort(([a], [b]) => a < b ? -1 : 1)
      ),
      // A fingerprint is shown, and would let its readers guess a short value.
      draft.metadata.type === ConfigSecret.type
        ? draft.metadata.version
        : draft.protoSpec.toBase64(),
    ];
  for (const { ref: { namespace, type, id }, replaced, draft, resize } of steps) {
    // A client adds the acknowledgements after it has shown the plan.
    if (type === RiskAcknowledgement.type) continue;
    hash.update(JSON.stringify([namespace, type, id, contentOf(replaced), contentOf(draft)]));
    if (resize) hash.update(JSON.stringify([resize.leaving.toSorted(), resize.returning]));
  }
  for (const { weight, ref, count, machines } of actions) {
    if (weight !== Weight.DATA_LOSS) continue;
    hash.update(JSON.stringify([ref?.id, count, machines.toSorted()]));
  }
  const named = new Set(
    steps.flatMap(({ ref, draft }) => [ref.id, draft?.metadata.labels[LABEL_MACHINE]]),
  );
  const installs = Object.entries(installDisks).map(([machine, disk]) =>
    named.has(machine) || !hasNoKnownFormat(disk)
      ? JSON.stringify([machine, disk.id, describeContent(disk.content)])
      : describeChoiceOfDisks(context.before, machine, disk)
  );
  hash.update(installs.sort().join(""));
  // A forced write must not pass problems that its reviewed plan lacked.
  if (problems.length > 0) hash.update("problems");
  return hash.digest("hex");
}

/**
 * The disks among which the server chooses, without their IDs; empty if there is only one. So a class
 * may take an equal machine, as when two clusters grow at once, but new data cannot change the disk.
 */
function describeChoiceOfDisks(state: StateView, machine: string, chosen: InstallDisk): string {
  const devices = peekResource(state, MachineStatus, machine)?.spec.hardware?.blockdevices ?? [];
  const disks = physicalDisksOf(checkDisks(devices))
    .map(({ device }) => `${device.size} ${hasNoKnownFormat(device)}`);
  return disks.length > 1 ? JSON.stringify([String(chosen.size), disks.sort()]) : "";
}

/** Whether a free machine has booted since the forecast, and the path of its install disk has changed. */
export function hasRenamedDisk(state: StateView, { preview }: ChangePlan): boolean {
  return Object.entries(preview?.installDisks ?? {}).some(([machine, planned]) => {
    const { disksWhenFree = [] } = peekResource(state, MachineInstallDiskStatus, machine)?.spec ??
      {};
    return identifyDisks(disksWhenFree)
      .some(({ id, path }) => id === planned.id && path !== planned.path);
  });
}
