// SPDX-License-Identifier: AGPL-3.0-or-later

/** The waves of a staged upgrade: as a stepper, and each with the progress of its clusters. @module */

import { type ReactNode, useState } from "react";
import {
  type StagedCluster,
  StagedCluster_State as State,
  type StagedUpgradeSpec,
} from "../../../proto/gen/batuta/staged_upgrade_pb.ts";
import {
  describePlan,
  describeSteps,
  stateWordOf,
} from "../../../resources/staged_upgrades/summary.ts";
import { path } from "../../core/hooks/shell.ts";
import { Button } from "../../core/parts/button.tsx";
import { Link, Text } from "../../core/parts/text.tsx";
import { capitalize, formatNumber } from "../../core/text/format.ts";
import { StepMark, type StepState } from "../progress/step_mark.tsx";
import { stepStateOf } from "./upgrade_state.ts";
import "./staged_upgrades.css";

const FIRST_CLUSTERS = 8;
const MORE_CLUSTERS = 100;
const URGENCY: readonly StepState[] = ["failed", "blocked", "active", "pending", "done"];

/** The clusters of a wave; with -1, those that the plan left out. */
export function membersOf({ clusters }: StagedUpgradeSpec, index: number): StagedCluster[] {
  return clusters.filter(({ wave }) => wave === index);
}

function waveStateOf(spec: StagedUpgradeSpec, index: number): StepState {
  const { startedMs = 0, finishedMs = 0 } = spec.waves[index] ?? {};
  const states = membersOf(spec, index).map(stepStateOf);
  if (states.includes("failed")) return "failed";
  if (finishedMs > 0) return "done";
  if (startedMs === 0) return "pending";
  if (states.includes("active")) return "active";
  return states.includes("blocked") || spec.finishedMs > 0 ? "blocked" : "active";
}

/** Renders one step for each wave. */
export function WaveSteps({ spec }: { spec: StagedUpgradeSpec }) {
  return (
    <ol className="steps waves" aria-label="Waves">
      {spec.waves.map((_, index) => {
        const [state, members] = [waveStateOf(spec, index), membersOf(spec, index)];
        const { length } = members.filter((cluster) => cluster.state === State.UPGRADED);
        const percent = state === "done" ? 100 : 100 * length / (members.length || 1);
        return (
          <li
            key={index}
            data-state={state}
            style={{ "--passed": `${percent}%` } as Record<string, string>}
            aria-current={state === "active" ? "step" : undefined}
          >
            <StepMark state={state} number={index + 1} />
            <strong>{index === 0 ? "Canary" : `Wave ${index + 1}`}</strong>{" "}
            <span className="unseen">{state === "active" ? "in progress" : state}</span>{" "}
            <small className="muted">
              {formatNumber(length)} of {formatNumber(members.length)}
            </small>
          </li>
        );
      })}
    </ol>
  );
}

interface ClusterListProps {
  readonly spec: StagedUpgradeSpec;
  readonly clusters: readonly StagedCluster[];
  /** Renders a control at the end of a cluster's row. */
  controlOf(cluster: StagedCluster): ReactNode;
}

function ClusterRow(
  { spec, cluster, controlOf }: Omit<ClusterListProps, "clusters"> & { cluster: StagedCluster },
) {
  const { name, step, message } = cluster;
  const [state, steps] = [stepStateOf(cluster), describeSteps(cluster, spec.settings)];
  return (
    <li data-state={state}>
      <span className="machine-name">
        <Link to={path`/clusters/${name}`}>{name}</Link>
      </span>{" "}
      <span className="segments" aria-hidden="true">
        {steps.map((title, at) => (
          <span
            key={at}
            title={title}
            data-state={at < step ? "done" : at === step ? state : "pending"}
          />
        ))}
      </span>
      <span className="machine-activity">
        <strong>{state === "blocked" ? "Waiting" : capitalize(stateWordOf(cluster))}</strong>{" "}
        <span className="muted">
          <Text value={message || describePlan(cluster, spec.settings)} />
        </span>
      </span>{" "}
      <span className="machine-end">{controlOf(cluster)}</span>
    </li>
  );
}

/** A short list keeps its order. A long list starts with the clusters that have failed or are busy. */
export function ClusterList({ clusters, ...props }: ClusterListProps) {
  const [most, setMost] = useState(FIRST_CLUSTERS);
  const rank = (cluster: StagedCluster) => URGENCY.indexOf(stepStateOf(cluster));
  const sorted = clusters.length > FIRST_CLUSTERS
    ? clusters.toSorted((a, b) => rank(a) - rank(b))
    : clusters;
  return (
    <>
      <ul className="machine-steps cluster-steps" aria-label="Progress of each cluster">
        {sorted.slice(0, most).map((cluster) => (
          <ClusterRow key={cluster.name} cluster={cluster} {...props} />
        ))}
      </ul>
      {clusters.length > most && (
        <div className="row">
          <Button
            kind="quiet"
            label={`Show ${Math.min(MORE_CLUSTERS, clusters.length - most)} more`}
            run={() => setMost(most + MORE_CLUSTERS)}
          />
          <span className="muted">Showing {most} of {formatNumber(clusters.length)}</span>
        </div>
      )}
    </>
  );
}
