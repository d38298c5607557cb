// SPDX-License-Identifier: AGPL-3.0-or-later

/** Describes a machine that has failed the health gate: its log, and the patches to revert. @module */

import { create } from "@bufbuild/protobuf";
import { refOf } from "../../../lib/cosi/resource.ts";
import { peekResource, type StateView } from "../../../lib/cosi/typed.ts";
import { printDuration } from "../../../lib/lang/duration.ts";
import {
  AutoRevert_State as State,
  type HealthGateFailureSpec,
  HealthGateFailureSpec_Evidence as Evidence,
} from "../../../proto/gen/batuta/incident_pb.ts";
import { type Incident, IncidentSchema } from "../../../proto/gen/batuta/view_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { settingsOf } from "../../../resources/cluster/settings.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import {
  AutoRevertStatus,
  errorOf,
  HealthGateFailure,
} from "../../../resources/config/health_gate_failure.ts";
import { managerOf } from "../../../resources/git_sources/managed.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { Machine } from "../../../resources/machine/machine.ts";
import type { Row } from "../fleet/row.ts";
import { listSuspectPatches } from "../remedies/suspect_changes.ts";
import { ConfigRollback } from "../../../resources/config/config_rollback.ts";
import { MachineDiagnosis } from "../../../resources/machine/machine_diagnosis.ts";

/**
 * The incident of a machine. Whoever may read the Machine may read its logs, so the log is taken from
 * `state`. Everything about patches is taken from `visible`, the state as the caller may read it.
 */
export function incidentOf(
  state: StateView,
  visible: StateView,
  { id, name, cluster }: Pick<Row, "id" | "name" | "cluster">,
): Incident | undefined {
  const rollback = peekResource(state, ConfigRollback, id);
  const { metadata, spec } = rollback?.spec.failure
    ? { metadata: rollback.metadata, spec: rollback.spec.failure }
    : peekResource(state, HealthGateFailure, id) ?? {};
  if (!spec?.configSha256 || metadata?.labels[LABEL_CLUSTER] !== cluster) return undefined;
  const readsLogs = visible.peek(refOf(Machine, id)) !== undefined;
  const readsPatches = visible.peek(metadata) !== undefined;
  const skipped = rollback?.spec.skipReason
    ? `No automatic rollback: ${rollback.spec.skipReason}. `
    : "";
  return create(IncidentSchema, {
    cluster,
    headline: `${spec.summary} on ${name || id}`,
    ...readsLogs && { component: spec.component, log: spec.log, error: errorOf(spec) },
    patches: listSuspectPatches(visible, id).map((patch) => {
      const stored = visible.peek(refOf(ConfigPatch, patch))?.metadata;
      const suspect = spec.patches.find((each) => each.id === patch);
      const manager = stored ? managerOf(stored) : suspect?.manager;
      const advice = manager !== undefined
        ? `Revert the commit that changed "${patch}": ${manager || "a GitOps tool"} manages it, ` +
          "and would undo a revert here."
        : suspect === undefined
        ? `Edit or delete "${patch}".`
        : "";
      const change = advice === "" ? suspect?.firstChange ?? 0n : 0n;
      return { id: patch, change, advice, isDeleted: stored === undefined };
    }),
    autoRevert: readsPatches ? (skipped + describeAutoRevert(visible, cluster, spec)).trim() : "",
  });
}

/** The log of the component that a machine's diagnosis names. */
export function failingComponentOf(
  visible: StateView,
  { id, name, cluster }: Pick<Row, "id" | "name" | "cluster">,
): Incident | undefined {
  const spec = peekResource(visible, MachineDiagnosis, id)?.spec;
  if (spec === undefined || visible.peek(refOf(Machine, id)) === undefined) return undefined;
  const { message, component, log, errorLine: error } = spec;
  if (log.length === 0 && error === "") return undefined;
  const headline = `${message} on ${name || id}`;
  return create(IncidentSchema, { cluster, headline, component, log, error });
}

function describeAutoRevert(
  state: StateView,
  cluster: string,
  { evidence, patches: [patch] }: HealthGateFailureSpec,
): string {
  const delayMs = settingsOf(state.peek(refOf(Cluster, cluster))?.metadata).autoRevertMs;
  if (delayMs === undefined) return "";
  const declined = (reason: string) => `No automatic revert: ${reason}.`;
  if (evidence === Evidence.TIMEOUT) return declined("it needs a crash loop or a failed probe");
  if (patch === undefined) {
    return declined("the history has no change of a patch that explains this");
  }
  const revert = peekResource(state, AutoRevertStatus, cluster)?.spec.reverts
    .find((each) => each.patch?.lastChange === patch.lastChange);
  if (revert?.state === State.SKIPPED) return declined(revert.reason);
  return revert?.state === State.REVERTED
    ? "The patch was reverted automatically."
    : `The patch is reverted automatically when the failure has lasted ${
      printDuration(delayMs / 1000)
    }, unless the cluster is paused or locked, or the machine is locked.`;
}
