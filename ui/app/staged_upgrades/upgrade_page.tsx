// SPDX-License-Identifier: AGPL-3.0-or-later

/** The page of one staged upgrade: its status, waves, clusters and controls. @module */

import {
  type StagedCluster,
  StagedCluster_State as State,
  type StagedUpgradeSpec,
  StagedUpgradeSpec_Phase as Phase,
} from "../../../proto/gen/batuta/staged_upgrade_pb.ts";
import { StagedUpgradeReason } from "../../../resources/reasons/staged_upgrade.ts";
import { hasEnded } from "../../../resources/staged_upgrades/staged_upgrade.ts";
import { describeCounts, describeTarget } from "../../../resources/staged_upgrades/summary.ts";
import { path, useHost } from "../../core/hooks/host.ts";
import { Badge, Notice } from "../../core/parts/badge.tsx";
import { type Action, Button } from "../../core/parts/button.tsx";
import { Card, Columns } from "../../core/parts/card.tsx";
import { HelpLink } from "../../core/parts/help_link.tsx";
import { Facts, Page } from "../../core/parts/page.tsx";
import { Text, Time } from "../../core/parts/text.tsx";
import { usePropose } from "../../core/preview/propose.ts";
import { capitalize, count, withLocalTimes } from "../../core/text/format.ts";
import { formatDurationField } from "../cluster/duration_field.ts";
import { clusterSkip, type Upgrade, upgradeControl, upgradeRevert } from "./upgrade_proposals.ts";
import { labelOf, toneOf, useControlRole } from "./upgrade_state.ts";
import { ClusterList, membersOf, WaveSteps } from "./waves.tsx";

const { ClusterNeedsDecision, StagedUpgradeNeedsApproval, StagedUpgradeSoaking } =
  StagedUpgradeReason;

function Status({ spec: { phase, code, message, settings } }: { spec: StagedUpgradeSpec }) {
  const title = capitalize(withLocalTimes(message));
  if (phase === Phase.FAILED) {
    return (
      <Notice tone="attention" title={title}>
        {settings?.change
          ? `No further machine gets the change. ${
            settings.change.gitSource ? "Revert the commit" : "Undo it"
          }, or fix the cause and resume.`
          : "No further step starts. Fix or skip the failed clusters, and then resume."}{" "}
        <HelpLink to="clusters/staged-upgrades#failures" />
      </Notice>
    );
  }
  if (code === StagedUpgradeNeedsApproval.code || code === ClusterNeedsDecision.code) {
    return (
      <Notice tone="attention" title={title}>
        {code === ClusterNeedsDecision.code
          ? "Decide that on the cluster's page, or skip the cluster."
          : "Check the changed clusters, and then approve or abort."}
      </Notice>
    );
  }
  if (code === StagedUpgradeReason.StagedUpgradeWaitsForCluster.code) {
    return (
      <Notice tone="offline" title={title}>
        The staged upgrade continues when the cluster is available, or when you skip it.
      </Notice>
    );
  }
  return phase !== Phase.COMPLETED && (
    <p className="muted">
      <Text value={title} />
    </p>
  );
}

function Settings({ spec }: { spec: StagedUpgradeSpec }) {
  const {
    selector,
    soakSeconds = 0,
    concurrency = 1,
    maxFailures = 0,
    allManifests,
    change,
    approval = "",
  } = spec.settings ?? {};
  return (
    <Card title="Settings">
      <Facts
        items={[
          ["Selector", selector && <Text key="selector" value={selector} mono />],
          ["Soak time", formatDurationField(soakSeconds)],
          ["Concurrency", `${count(concurrency, "cluster")} at once`],
          ["Approval", approval.replace("-", " ")],
          ["Failure budget", !change && count(maxFailures, "cluster")],
          ["Manifests", !change && (allManifests ? "all bootstrap manifests" : "kube-proxy only")],
          ["Account", spec.account],
          ["Started", <Time key="started" ms={spec.createdMs} />],
          ["Ended", spec.finishedMs > 0 && <Time key="ended" ms={spec.finishedMs} />],
        ]}
      />
    </Card>
  );
}

function canSkip({ state, failingSinceMs }: StagedCluster): boolean {
  return state === State.UPGRADED ? failingSinceMs > 0 : state !== State.SKIPPED;
}

/** Renders a staged upgrade. */
export function UpgradePage({ upgrade }: { upgrade: Upgrade }) {
  const { name, spec } = upgrade;
  const propose = usePropose();
  const { navigate } = useHost();
  const needs = useControlRole(spec);
  const control = (
    label: "Pause" | "Resume" | "Approve" | "Continue" | "Abort",
    kind?: Action["kind"],
  ): Action => ({
    ...{ label, kind, needs },
    run: () => propose(upgradeControl(label, upgrade)),
  });
  const { change } = spec.settings ?? {};
  const next = spec.code === StagedUpgradeNeedsApproval.code
    ? control("Approve", "primary")
    : spec.phase === Phase.RUNNING
    ? control("Pause")
    : control("Resume", change && spec.phase === Phase.FAILED ? undefined : "primary");
  const endSoak = spec.code === StagedUpgradeSoaking.code ? [control("Continue")] : [];
  const open = (name: string) => navigate(path`/upgrades?upgrade=${name}`);
  const revert: Action[] = change?.gitSource !== "" ? [] : [{
    ...{ label: "Undo", kind: spec.phase === Phase.FAILED ? "primary" : undefined, needs },
    run: () => propose(upgradeRevert(upgrade, open)),
  }];
  const controlOf = (cluster: StagedCluster) =>
    !hasEnded(spec) && canSkip(cluster) && (
      <Button
        label="Skip"
        needs={needs}
        run={() => propose(clusterSkip(name, cluster))}
      />
    );
  const list = (wave: number) => (
    <ClusterList spec={spec} clusters={membersOf(spec, wave)} controlOf={controlOf} />
  );
  return (
    <Page
      title={name}
      crumbs={[{ label: "Staged upgrades", to: "/upgrades" }]}
      badge={<Badge tone={toneOf(spec)} pill>{labelOf(spec)}</Badge>}
      summary={capitalize(`${change ? "" : "to "}${describeTarget(spec.settings)}`)}
      actions={hasEnded(spec) ? revert : [next, ...endSoak, ...revert, control("Abort", "danger")]}
      help="clusters/staged-upgrades"
    >
      <Columns aside={<Settings spec={spec} />}>
        <Card title="Progress" summary={describeCounts(spec)}>
          <WaveSteps spec={spec} />
          <Status spec={spec} />
        </Card>
      </Columns>
      {spec.waves.map((wave, index) =>
        membersOf(spec, index).length > 0 && (
          <Card
            key={index}
            title={`Wave ${index + 1}`}
            summary={wave.name + (wave.approvedBy && `, approved by ${wave.approvedBy}`)}
          >
            {list(index)}
          </Card>
        )
      )}
      {membersOf(spec, -1).length > 0 && (
        <Card title="Not changed" summary="selected, but left out of the plan">{list(-1)}</Card>
      )}
    </Page>
  );
}
