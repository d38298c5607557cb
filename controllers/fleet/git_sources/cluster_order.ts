// SPDX-License-Identifier: AGPL-3.0-or-later

/** Predicts the order in which the staged upgrade of a sync would change its clusters. @module */

import { fromBinary, toBinary } from "@bufbuild/protobuf";
import { CodedError } from "../../../lib/base/errors.ts";
import { listResources, type StateView } from "../../../lib/cosi/typed.ts";
import { printDuration } from "../../../lib/lang/duration.ts";
import type { GitSourceConfig } from "../../../proto/gen/batuta/git_source_pb.ts";
import type { StagedUpgradeSpec } from "../../../proto/gen/batuta/staged_upgrade_pb.ts";
import { type Role, satisfies } from "../../../resources/auth/roles.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import {
  settingsOf,
  StagedUpgradeConfig,
} from "../../../resources/staged_upgrades/staged_upgrade_config.ts";
import { describeTarget } from "../../../resources/staged_upgrades/summary.ts";
import { OfferedTalosVersion } from "../../../resources/talos/talos_version.ts";
import type { ChangePort } from "../../shared/change_port.ts";
import { createPathFinder, planStagedUpgrade } from "../staged_upgrades/plan.ts";
import { selectClusters } from "../staged_upgrades/selection.ts";
import type { Difference } from "./differences.ts";

/** What the plan of a source's staged upgrade depends on. */
export interface OrderFacts {
  readonly state: StateView;
  readonly changes: Pick<ChangePort, "roleOf">;
  readonly spec: GitSourceConfig;
  readonly nowMs: number;
}

/**
 * The plan of the staged upgrade that these differences create, if they do.
 *
 * @throws CodedError if the source's canary or waves give no plan.
 */
export function predictStagedUpgrade(
  differences: readonly Difference[],
  { state, changes, spec, nowMs }: OrderFacts,
): StagedUpgradeSpec | undefined {
  const may = (role: Role, cluster: string): boolean =>
    satisfies(changes.roleOf(spec.runAs, cluster) ?? "None", role);
  const facts = { state, nowMs, may };
  const written = differences.filter(({ hold }) => !hold).flatMap(({ changes }) => changes);
  const creation = differences.filter(({ isGenerated, hold }) => isGenerated && !hold?.errors)
    .flatMap(({ changes }) => changes).find(({ verb }) => verb === "create")?.resource;
  if (creation === undefined) return undefined;
  const settings = settingsOf(fromBinary(StagedUpgradeConfig.schema, creation.protoSpec));
  const labels = new Map(
    written.map(({ resource }) => resource.metadata).filter(({ type }) => type === Cluster.type)
      .map(({ id, labels }) => [id, labels]),
  );
  // By then, the sync has written the labels, and has left the versions to the staged upgrade.
  const selected = selectClusters(creation.metadata.id, settings, facts).map((each) => ({
    ...each,
    labels: labels.get(each.name) ?? each.labels,
    seen: { ...each.seen, manager: undefined, sourceHold: () => undefined },
  }));
  const offers = listResources(facts.state, OfferedTalosVersion);
  return planStagedUpgrade(settings, selected, createPathFinder(offers, settings));
}

/**
 * Names the canary in the staged upgrade that a sync creates. The commit's other changes would else
 * decide it, because they resize clusters and make them busy before the staged upgrade is planned.
 */
export function withFixedCanary(
  generated: readonly Difference[],
  reviewed: readonly Difference[],
  facts: OrderFacts,
): readonly Difference[] {
  if (!reviewed.some(({ type, hold, changes }) => type === Cluster.type && !hold && changes[0])) {
    return generated;
  }
  let canary: string | undefined;
  try {
    const { clusters = [] } = predictStagedUpgrade([...reviewed, ...generated], facts) ?? {};
    canary = clusters.find(({ wave }) => wave === 0)?.name;
  } catch (error) {
    // The staged upgrade reports why it has no plan.
    if (!(error instanceof CodedError)) throw error;
  }
  const { schema } = StagedUpgradeConfig;
  return generated.map((each) => ({
    ...each,
    changes: each.changes.map((change) => {
      if (change.verb !== "create" || canary === undefined) return change;
      const protoSpec = toBinary(schema, {
        ...fromBinary(schema, change.resource.protoSpec),
        canary,
      });
      return { ...change, resource: { ...change.resource, protoSpec } };
    }),
  }));
}

/** One sentence with the waves, and one that says why the canary goes first. */
export function describeWaves(
  { settings, waves, clusters }: StagedUpgradeSpec,
  { upgrades }: GitSourceConfig,
): string {
  const groups = waves.map((_, at) =>
    clusters.flatMap(({ name, wave }) => wave === at ? name : [])
  );
  const target = describeTarget(settings);
  if (settings === undefined || groups.length < 2) {
    return `Rolls out ${target} to ${groups.join()}.`;
  }
  const order = groups.map((names) => names.join(", ")).join("; then to ");
  const approval = settings.approval && ` and an approval ${settings.approval.replace("-", " ")}`;
  const cause = upgrades?.canary.trim() === groups[0]?.[0] || settings.change?.repairs.length
    ? ""
    : ` ${groups[0]} is the canary because it is the smallest${
      settings.waves.length > 0 ? " of the first wave" : ""
    }; to choose another, give the source --canary.`;
  return `Rolls out ${target} first to ${order}, with a soak time of ${
    printDuration(settings.soakSeconds)
  }${approval}.${cause}`;
}
