// SPDX-License-Identifier: AGPL-3.0-or-later

/** Says what the drains of a rollout mean for the workloads, whatever the operation. @module */

import { isAmong, withoutKind } from "../../../controllers/rollout/drain/baseline.ts";
import { isInPlace, type Workload } from "../../../controllers/rollout/drain/facts.ts";
import {
  type DrainForecast,
  forecastDrains,
  type ForecastFacts,
} from "../../../controllers/rollout/drain/forecast.ts";
import { isMovable } from "../../../controllers/rollout/drain/rule.ts";
import { isStandby } from "../../../controllers/rollout/drain/standbys.ts";
import { ctl } from "../../../lib/base/shell.ts";
import { listedNames } from "../../../lib/base/words.ts";
import {
  type TrackedWorkload,
  TrackedWorkload_Pin as Pin,
} from "../../../proto/gen/batuta/drain_pb.ts";

const MAX_NAMES = 20;

/** A user accepts only what the plan has shown. */
const MAX_AT_STAKE = 100;

const PINS: Readonly<Record<Exclude<Pin, Pin.NONE>, string>> = {
  [Pin.NO_ROOM]: "no room elsewhere",
  [Pin.NODE_SELECTOR]: "node selector",
  [Pin.LOCAL_VOLUME]: "local volume",
  [Pin.SHARED_NODE]: "pods share a node",
  [Pin.STORAGE]: "storage system",
};

/** The drains of one cluster. */
export interface PlannedDrains extends Omit<ForecastFacts, "cluster" | "nowMs"> {
  /** The name of the cluster. */
  readonly id: string;
  readonly waitsForReplicas: boolean;
  /** The workloads, as `NAMESPACE/NAME`, whose downtime the request accepts. */
  readonly accepted?: readonly string[];
}

/** Whole sentences. */
export interface DrainText {
  readonly facts: readonly string[];
  readonly warnings: readonly string[];
  /** The workloads, as `NAMESPACE/NAME`, that hold a drain unless their downtime is accepted. */
  readonly atStake: readonly string[];
}

type Drains = PlannedDrains & ForecastFacts;

export function describeDrains(drains: Drains, records?: readonly TrackedWorkload[]): DrainText {
  const { cluster, kind, exempt, accepted = [], waitsForReplicas } = drains;
  if (cluster.nodes.length === 1) {
    const end = isInPlace(drains) ? "" : ", and all stop while it is down";
    return {
      facts: [`The cluster has one node, so no pod can move${end}.`],
      warnings: [],
      atStake: [],
    };
  }
  const forecast = forecastDrains(drains, records);
  const known = new Set(cluster.pods.map(({ workload }) => withoutKind(workload)));
  const named = (name: string): string => known.has(name) ? name : `${name} (not found)`;
  const stakes = waitsForReplicas ? [...forecast.atStake] : [];
  const open = stakes.filter(([name]) => !isAmong(name, accepted));
  const atStake = [...new Set(open.slice(0, MAX_AT_STAKE).map(([name]) => withoutKind(name)))];
  const facts = [
    ...kind === "canary"
      ? ["Drains the stateless replicas from the canary before the change, without a cordon."]
      : [],
    ...waitsForReplicas
      ? [
        "Keeps a ready replica of each workload that has several, and stops if a replacement fails.",
      ]
      : [],
    ...describeMoves(forecast, drains),
    ...sentence("These are exempt, and may lose all replicas", exempt.map(named)),
    ...sentence(
      "Their downtime is accepted, so these may lose all replicas despite their PodDisruptionBudgets",
      accepted.map(named),
      MAX_AT_STAKE,
    ),
  ];
  const standbys = forecast.mayHaveStandbys.map(withoutKind).filter((name) =>
    atStake.includes(name)
  );
  const declare = ctl(
    "cluster",
    "set",
    drains.id,
    "--standby-workloads",
    [...drains.standbys, ...standbys].join(","),
  );
  const accept = ctl("rollout", "resume", drains.id, "--accept-downtime", atStake.join(","));
  const warnings = [
    ...sentence(
      "These stop the drains until you repair them or accept their downtime",
      open.map(([name, cause]) => `${name} (${cause})`),
      MAX_AT_STAKE,
    ),
    ...atStake.length === 0 ? [] : [
      `To accept it for this rollout only, run "${accept}" after the start. ` +
      "The commands that reboot, drain, upgrade and patch have the same option.",
    ],
    ...standbys.length === 0 ? [] : [
      `If the unready replicas of ${
        listedNames(standbys, MAX_NAMES)
      } are standbys, declare that once: "${declare}".`,
    ],
    ...sentence(
      "These lack a ready replica, and stop the drains if a replacement fails too",
      waitsForReplicas ? forecast.failing.filter((name) => !isAmong(name, accepted)) : [],
    ),
  ];
  return { facts, warnings, atStake };
}

function describeMoves({ workloads, atStake }: DrainForecast, drains: Drains): string[] {
  const staying = workloads.filter((workload) => whyStays(workload, drains) !== undefined);
  const withReasons = staying.map((each) => `${each.record.name} (${whyStays(each, drains)})`);
  if (isInPlace(drains)) {
    return sentence("These stay on their nodes during the change", withReasons);
  }
  const unguarded = workloads.filter(({ record, pods }) =>
    !record.isSpread && !atStake.has(record.name) &&
    pods.some(({ isReady, node }) => isReady && drains.nodes.has(node))
  );
  const { led = [], confined = [], single = [] } = Object.groupBy(unguarded, ({ record, pods }) => {
    const leader = pods.find(({ isReady }) => isReady);
    const canTakeOver = pods.some((pod) =>
      isStandby(pod, drains) && (pod.node !== leader?.node || record.pin === Pin.NONE)
    );
    if (canTakeOver && !record.isReplicated) return "led";
    if (record.pin !== Pin.NONE) return "confined";
    return record.isReplicated ? "kept" : "single";
  });
  const namesOf = (some: readonly Workload[]): string[] => some.map(({ record }) => record.name);
  const isFull = staying.some(({ record }) => record.pin === Pin.NO_ROOM);
  return [
    ...sentence("These cannot move, and are evicted last", withReasons),
    ...sentence(
      drains.kind === "departure"
        ? "These are down until a node can take them"
        : "These are down while their node is",
      namesOf(confined),
    ),
    ...sentence("These have one replica, and are down while it moves", namesOf(single)),
    ...sentence("These are down until a standby has taken over", namesOf(led)),
    ...isFull ? ["A drain stops if other pods have taken the only room for a last replica."] : [],
  ];
}

function sentence(start: string, names: readonly string[], most = MAX_NAMES): string[] {
  return names.length === 0 ? [] : [`${start}: ${listedNames(names, most)}.`];
}

function whyStays(workload: Workload, drains: Drains): string | undefined {
  const { record } = workload;
  const pods = workload.pods.filter(({ node }) => drains.nodes.has(node));
  if (record.pin !== Pin.NONE) return PINS[record.pin];
  if (pods.every((pod) => isMovable(pod, workload, drains))) return undefined;
  if (!record.isReplicated) return "one ready replica";
  if (pods.some(({ hasLocalData }) => hasLocalData)) return "local data";
  return record.hasStrictBudget ? "PodDisruptionBudget" : "stateful";
}
