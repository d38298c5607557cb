// SPDX-License-Identifier: AGPL-3.0-or-later

/** Badges, notices and hooks that the pages of a cluster share. @module */

import { useEffect, useMemo, useState } from "react";
import type { Resource } from "../../../lib/cosi/resource.ts";
import { isImporting } from "../../../resources/cluster/adoption.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";
import { findHold, type Hold } from "../../../resources/maintenance/hold.ts";
import { useExisting } from "../../core/hooks/resources.ts";
import { Badge, Notice } from "../../core/parts/badge.tsx";
import { Empty } from "../../core/parts/load.tsx";
import { Link, Text } from "../../core/parts/text.tsx";
import { withLocalTimes } from "../../core/text/format.ts";
import { ManagerNotice } from "../git_sources/manager_notice.tsx";
import { isLockedCluster } from "./cluster_proposals.ts";
import { GlobalPauseNotice } from "./global_pause.tsx";
import type { Health } from "./health.ts";
import { ClusterRisks } from "./risks.tsx";
import { findLockNote } from "../../../resources/maintenance/skips.ts";
import { ANNOTATION_CLUSTER_LOCKED } from "../../../resources/labels.ts";

/** The placeholder for a cluster that does not exist. */
export function NoCluster({ id }: { readonly id: string }) {
  return (
    <Empty title="No such cluster">
      No cluster is called <Text value={id} mono />. <Link to="/clusters">See all clusters.</Link>
    </Empty>
  );
}

/** Shows a health state as a badge. */
export function HealthBadge({ tone, word }: Health) {
  return <Badge tone={tone}>{word}</Badge>;
}

/** Shows "ready" or "not ready" as a badge. */
export function Readiness({ isReady }: { readonly isReady: boolean | undefined }) {
  return <Badge tone={isReady ? "running" : "attention"}>{isReady ? "ready" : "not ready"}</Badge>;
}

/**
 * Returns the cluster's pause or closed maintenance window. Uses a timer, because both can end
 * without a resource update.
 */
export function useDisruptionBlock(id: string): Hold | undefined {
  const { value } = useExisting(ClusterMaintenance, id);
  const [round, setRound] = useState(0);
  const hold = useMemo(
    () => findHold({ maintenance: value?.spec }, "request", { nowMs: Date.now() }),
    [
      value,
      round,
    ],
  );
  useEffect(() => {
    const timer = setTimeout(() => setRound(round + 1), hold?.retryAfterMs ?? 30_000);
    return () => clearTimeout(timer);
  }, [hold, round]);
  return hold;
}

/** Shows a notice if a git source undoes changes, or a lock, pause, window or risk blocks them. */
export function BlockedNotices({ cluster }: { readonly cluster: Resource<typeof Cluster> }) {
  const hold = useDisruptionBlock(cluster.metadata.id);
  const lockNote = findLockNote(cluster.metadata.annotations[ANNOTATION_CLUSTER_LOCKED]);
  return (
    <>
      <GlobalPauseNotice />
      <ManagerNotice metadata={cluster.metadata} />
      {isImporting(cluster.metadata)
        ? (
          <Notice tone="changing" title="Import in progress">
            The cluster is locked, and the server changes no machine.{" "}
            <Link to="/adopt">Review, unlock or abort the import</Link>
          </Notice>
        )
        : isLockedCluster(cluster) && (
          <Notice tone="offline" title="Locked">
            No changes are applied to machines until the cluster is unlocked.
            {lockNote && ` It was ${lockNote}.`}
          </Notice>
        )}
      {hold && (
        <Notice
          tone="offline"
          title={hold.kind === "pause" ? "Paused" : "Outside the maintenance windows"}
        >
          <Text
            value={`Disruptive operations are blocked: ${withLocalTimes(hold.blocker.message)}`}
          />
        </Notice>
      )}
      <ClusterRisks id={cluster.metadata.id} />
    </>
  );
}
