// SPDX-License-Identifier: AGPL-3.0-or-later

/** Selects the clusters of a new staged upgrade, and checks that it may have them. Pure. @module */

import { createHash } from "node:crypto";
import { toBinary } from "@bufbuild/protobuf";
import { CodedError } from "../../../lib/base/errors.ts";
import { sh } from "../../../lib/base/shell.ts";
import { compareNames } from "../../../lib/base/words.ts";
import { labelsMatch } from "../../../lib/cosi/state/label_query.ts";
import { parseSelector } from "../../../lib/cosi/state/label_selector.ts";
import { listResources, peekResource, type StateView } from "../../../lib/cosi/typed.ts";
import {
  type StagedUpgradeConfigSpec,
  type StagedUpgradeSettings,
  StagedWritesSpec_WriteSchema,
} from "../../../proto/gen/batuta/staged_upgrade_pb.ts";
import type { Role } from "../../../resources/auth/roles.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterStatus } from "../../../resources/cluster/cluster_statuses.ts";
import {
  MAX_CLUSTERS,
  settingsOf,
} from "../../../resources/staged_upgrades/staged_upgrade_config.ts";
import { ownsCluster, StagedUpgrade } from "../../../resources/staged_upgrades/staged_upgrade.ts";
import { OfferedTalosVersion } from "../../../resources/talos/talos_version.ts";
import { StagedUpgradeReason } from "../../../resources/reasons/staged_upgrade.ts";
import type { StagedWrite } from "./writes.ts";
import { withChange } from "./change_observation.ts";
import { observeCluster } from "./observation.ts";
import { createPathFinder, planStagedUpgrade, type Selected } from "./plan.ts";
import { invalid } from "./waves.ts";

/** The inputs of a new plan. */
export interface PlanFacts {
  readonly state: StateView;
  readonly nowMs: number;
  /** Whether the staged upgrade's account has a role on a cluster. */
  readonly may: (role: Role, cluster: string) => boolean;
  /** The writes of a staged change by cluster, unless a git source makes them. */
  readonly writes?: ReadonlyMap<string, StagedWrite>;
}

/** Throws `permissionDenied` unless the account may upgrade a cluster. */
export function requireOperator({ may }: Pick<PlanFacts, "may">, cluster: string): void {
  if (may("Operator", cluster)) return;
  const text = `Cannot upgrade cluster "${cluster}": the account needs the Operator role on it`;
  throw new CodedError("permissionDenied", text);
}

/** A selector matches only the clusters that the account may read. */
export function selectClusters(
  id: string,
  { selector, clusters, change }: StagedUpgradeSettings,
  facts: PlanFacts,
) {
  const queries = selector === "" ? [] : [parseSelector(selector)];
  const all = new Map(
    listResources(facts.state, Cluster).filter(({ metadata }) => metadata.phase === "running")
      .map(({ metadata }) => [metadata.id, metadata.labels]),
  );
  const names = selector === "" ? clusters : [...all]
    .flatMap(([name, labels]) =>
      labelsMatch(queries, labels) && facts.may("Reader", name) ? name : []
    );
  if (names.length === 0) throw invalid(`no cluster matches the selector "${selector}"`);
  if (names.length > MAX_CLUSTERS) {
    throw invalid(`it selects ${names.length} clusters, and the limit is ${MAX_CLUSTERS}`);
  }
  return names.toSorted(compareNames).map((name): Selected => {
    requireOperator(facts, name);
    const seen = observeCluster(facts.state, name, facts.nowMs, id);
    const { state, writes = new Map<string, StagedWrite>() } = facts;
    if (seen !== undefined) {
      return {
        name,
        labels: all.get(name) ?? {},
        size: peekResource(state, ClusterStatus, name)?.spec.machines?.total,
        seen: change ? withChange(seen, name, { state, upgrade: id, change, writes }) : seen,
        write: writes.get(name)?.write,
      };
    }
    throw new CodedError("notFound", `Cluster "${name}" does not exist or is being deleted`);
  });
}

/** Plans a staged upgrade. Throws a `CodedError` that says why it cannot start. */
export function newPlan(id: string, config: StagedUpgradeConfigSpec, facts: PlanFacts) {
  const settings = settingsOf(config);
  const findPath = createPathFinder(listResources(facts.state, OfferedTalosVersion), settings);
  const hasWrites = settings.change?.gitSource === "";
  if (hasWrites && !facts.writes?.size) {
    throw invalid('it has no stored change; start it with "batuta ctl fleet patch"');
  }
  // A cluster that has got the label since the change was reviewed has no write.
  const selected = selectClusters(id, settings, facts).filter(({ write }) => write || !hasWrites);
  const plan = planStagedUpgrade(settings, selected, findPath);
  const failed = plan.clusters.find(({ code }) =>
    code === StagedUpgradeReason.StagedChangeFailed.code
  );
  if (failed !== undefined) {
    throw new CodedError(
      "failedPrecondition",
      `Cannot roll the change out, because of cluster "${failed.name}": ${failed.message}; ` +
        `correct the change, or run "${sh`batuta ctl rollout resume ${failed.name}/config`}" first`,
    );
  }
  for (const { metadata: { id: other }, spec } of listResources(facts.state, StagedUpgrade)) {
    const taken = plan.clusters.find(({ name, wave }) => wave >= 0 && ownsCluster(spec, name));
    // A revert ends its original before it starts.
    if (taken === undefined || [id, settings.change?.reverts].includes(other)) continue;
    const mayPass = Boolean(settings.change?.patch) && spec.settings?.change === undefined;
    if (mayPass && settings.change?.now) continue;
    throw new CodedError(
      "failedPrecondition",
      `Cannot upgrade cluster "${taken.name}": it belongs to staged upgrade "${other}"; ` +
        `wait until that ends, ${
          mayPass ? "pass it with --now, " : ""
        }or run "${sh`batuta ctl rollout skip fleet/${other}`}"`,
    );
  }
  const outline = JSON.stringify(plan.clusters.map(({ name, wave, steps }) => [name, wave, steps]));
  const hash = createHash("sha256").update(outline);
  const writes = [...facts.writes?.values() ?? []];
  for (const { write } of writes) {
    hash.update(toBinary(StagedWritesSpec_WriteSchema, { ...write, reboots: false }));
  }
  for (const spec of writes[0]?.specs ?? []) hash.update(spec);
  const fingerprint = hash.digest("hex").slice(0, 16);
  if ([fingerprint, ""].includes(config.fingerprint)) return { plan, fingerprint };
  const text = "its plan has changed and does not match the fingerprint; review the new plan";
  throw new CodedError("aborted", `Cannot start the staged upgrade: ${text}`);
}
