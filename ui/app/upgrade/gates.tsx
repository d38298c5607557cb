// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Shows the checks that must pass before an upgrade starts and before it moves to the next machine.
 *
 * @module
 */

import type { LiveView, Resource } from "../../../lib/cosi/resource.ts";
import {
  type ClusterSpec,
  ControlPlaneStatusSpec_Condition_Status as Condition,
  KubernetesHealthCheckStatusSpec_State as State,
} from "../../../proto/gen/omni/specs_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ControlPlaneStatus } from "../../../resources/cluster/control_plane.ts";
import { withNames } from "../../../resources/cluster/upgrade_summary.ts";
import { preCheckEnforcement } from "../../../resources/cluster/upgrade_request.ts";
import {
  KubernetesHealthCheck,
  KubernetesHealthCheckStatus,
} from "../../../resources/kubernetes/health_check.ts";
import { UpgradeRollout } from "../../../resources/talos/talos_version.ts";
import { useCall } from "../../core/hooks/call.ts";
import { Card } from "../../core/parts/card.tsx";
import { Load } from "../../core/parts/load.tsx";
import { Facts } from "../../core/parts/page.tsx";
import { Text } from "../../core/parts/text.tsx";
import { HealthBadge, Readiness } from "../cluster/cluster_parts.tsx";
import { useClusterView } from "../cluster/cluster_view.ts";
import type { Health } from "../cluster/health.ts";
import { CONTROL_PLANE_CHANGING } from "../cluster/planned_downtime.ts";
import { useProgress } from "../cluster/progress_hook.ts";
import { preChecks } from "./upgrade_proposals.ts";

const TYPES = {
  named: [UpgradeRollout],
  labelled: [ControlPlaneStatus, KubernetesHealthCheck, KubernetesHealthCheckStatus],
};

const CHECKS: Readonly<Record<State, Health>> = {
  [State.UNKNOWN]: { tone: "offline", word: "not run" },
  [State.RUNNING]: { tone: "changing", word: "running" },
  [State.FAILED]: { tone: "attention", word: "failed" },
  [State.PASSED]: { tone: "running", word: "passed" },
};

interface GatesProps {
  readonly cluster: Resource<typeof Cluster>;
  readonly view: LiveView;
  readonly wanted: ClusterSpec;
}

/** Renders the health gates for an upgrade to the `wanted` versions. */
export function Gates({ cluster, view, wanted }: GatesProps) {
  const { id } = cluster.metadata;
  const weight = preCheckEnforcement(cluster, view, wanted);
  const isPlanned = useProgress(id).value?.isControlPlaneChanging === true;
  return (
    <Card title="Health gates">
      <Load of={useClusterView(id, TYPES)} what="the health gates">
        {(gates) => {
          const checks = [...gates(KubernetesHealthCheck).keys()].map((check) => {
            const { state = State.UNKNOWN, error, output } =
              gates(KubernetesHealthCheckStatus).get(check)?.spec ?? {};
            const text = [check, error, state === State.FAILED && output].filter(Boolean).join(
              ": ",
            );
            return (
              <div key={check}>
                <HealthBadge {...CHECKS[state]} /> <Text value={text} />
              </div>
            );
          });
          const [status] = gates(ControlPlaneStatus).values();
          const fault = status?.spec.conditions.find((one) => one.status !== Condition.Ready);
          const controlPlane = fault && isPlanned ? CONTROL_PLANE_CHANGING : status && (
            <>
              <Readiness isReady={!fault} /> <Text value={withNames(view, fault?.reason ?? "")} />
            </>
          );
          return (
            <Facts
              items={[
                ["etcd", controlPlane],
                ["Health checks", checks.length > 0 ? checks : "none defined"],
                [
                  "Pre-checks",
                  weight !== "none" && (
                    <PreChecks
                      id={id}
                      version={wanted.kubernetesVersion}
                      isBinding={weight === "binding"}
                    />
                  ),
                ],
                [
                  "Blocked by",
                  withNames(
                    view,
                    gates(UpgradeRollout).get(id)?.spec.heldBy ?? "",
                  ),
                ],
              ]}
            />
          );
        }}
      </Load>
    </Card>
  );
}

function PreChecks(
  { id, version, isBinding }: { id: string; version: string; isBinding: boolean },
) {
  const answer = useCall((api) => preChecks(api, id, version), [id, version]);
  return (
    <Load of={answer} what="the pre-checks" needs="Operator">
      {({ ok, reason }) => (
        <>
          <HealthBadge {...CHECKS[ok ? State.PASSED : State.FAILED]} /> {!ok && (
            <Text
              value={isBinding ? reason : `${reason} (checked again after the Talos upgrade)`}
            />
          )}
        </>
      )}
    </Load>
  );
}
