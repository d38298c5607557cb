// SPDX-License-Identifier: AGPL-3.0-or-later

/** Lists the rollouts and cluster deletions that are in progress. @module */

import { type Resource, writtenMs } from "../../../lib/cosi/resource.ts";
import type { Operation } from "../../../proto/gen/batuta/progress_pb.ts";
import { OngoingTask } from "../../../resources/cluster/cluster_statuses.ts";
import { mapRemote, type Remote } from "../../core/connection/remote.ts";
import { listClustersInRollout } from "../../core/fleet/row.ts";
import { useFleet } from "../../core/hooks/fleet.ts";
import { path, useHost } from "../../core/hooks/host.ts";
import { useResources } from "../../core/hooks/resources.ts";
import { Badge } from "../../core/parts/badge.tsx";
import { Empty, Load } from "../../core/parts/load.tsx";
import { type Column, LongText, Table } from "../../core/parts/table.tsx";
import { Link, Time } from "../../core/parts/text.tsx";
import { useProgress } from "../cluster/progress_hook.ts";
import { describePhase, toneOfPhase } from "../progress/phases.ts";

/** A row. The cluster's operation, if there is one, replaces `phase` and `text`. */
interface Task {
  readonly id: string;
  readonly title: string;
  readonly to: string;
  readonly cluster?: string;
  readonly kinds: readonly string[];
  readonly phase: string;
  readonly text: string;
  readonly updatedMs: number;
}

const KINDS: Readonly<Record<string, string>> = {
  talosUpgrade: "talos",
  kubernetesUpgrade: "kubernetes",
  secretsRotation: "rotation",
  destroy: "leave",
};

/** Each row on the screen follows its cluster, and a tab has a limited number of subscriptions. */
const MAX_FOLLOWED = 20;

function ofStored(
  { metadata, spec: { title, resourceId, details } }: Resource<typeof OngoingTask>,
  names: ReadonlyMap<string, string>,
): Task {
  const { status = "", step = "", error = "" }: Partial<
    Record<"status" | "step" | "error", string>
  > = details.case === "destroy" ? { status: details.value.phase } : details.value ?? {};
  const isOfMachine = details.case === "machineUpgrade";
  return {
    id: metadata.id,
    // The title of a machine's task ends with its UUID.
    title: title.replace(/\S+$/, (word) => isOfMachine ? names.get(word) ?? word : word),
    to: isOfMachine
      ? path`/machines/${resourceId}`
      : path`/clusters/${resourceId}` + (details.case?.endsWith("Upgrade") ? "/upgrade" : ""),
    ...!isOfMachine && { cluster: resourceId },
    kinds: [KINDS[details.case ?? ""] ?? ""],
    phase: error ? "failed" : "progressing",
    text: error || [status, step].filter(Boolean).join(": "),
    updatedMs: writtenMs(metadata),
  };
}

function ofRollout(cluster: string): Task {
  return {
    id: `rollout ${cluster}`,
    title: `Rolling out a change to ${cluster}`,
    to: path`/clusters/${cluster}`,
    cluster,
    kinds: ["config", "reboot"],
    phase: "progressing",
    text: "",
    updatedMs: 0,
  };
}

/** Watches the stored tasks, and the patches and reboots of the clusters that have none. */
export function useTasks(): Remote<readonly Task[]> {
  const rows = useFleet().value ?? [];
  return mapRemote(useResources(OngoingTask), (stored) => {
    const names = new Map(stored.length > 0 ? rows.map(({ id, name }) => [id, name]) : []);
    const withTask = new Set(stored.map(({ spec }) => spec.resourceId));
    return [
      ...listClustersInRollout(rows).filter((cluster) => !withTask.has(cluster)).map(ofRollout),
      ...stored.map((task) => ofStored(task, names)),
    ].map((task, at) => at < MAX_FOLLOWED ? task : { ...task, kinds: [] });
  });
}

function useOperation({ cluster, kinds }: Task): Operation | undefined {
  const operations = useProgress(kinds.length > 0 ? cluster : undefined).value?.operations;
  return operations?.find(({ kind, phase }) => kinds.includes(kind) && phase !== "watching");
}

function State({ task }: { readonly task: Task }) {
  const { phase } = useOperation(task) ?? task;
  return <Badge tone={toneOfPhase(phase)}>{describePhase(phase)}</Badge>;
}

function Headline({ task }: { readonly task: Task }) {
  return <LongText value={useOperation(task)?.headline ?? task.text} />;
}

const COLUMNS: readonly Column<Task>[] = [
  { title: "Task", width: 240, grow: 2, cell: ({ to, title }) => <Link to={to}>{title}</Link> },
  { title: "State", grow: 0, cell: (task) => <State task={task} /> },
  { title: "Current step", width: 240, grow: 4, cell: (task) => <Headline task={task} /> },
  { title: "Updated", isSpare: true, grow: 0, cell: (task) => <Time ms={task.updatedMs} /> },
];

/** Renders the "In progress" tab. */
export function RunningTasks({ of }: { of: Remote<readonly Task[]> }) {
  const { navigate } = useHost();
  return (
    <Load
      of={of}
      what="tasks"
      needs="Reader"
      empty={
        <Empty title="No tasks in progress">
          Patches, upgrades, reboots, CA rotations and removals of clusters are listed here while
          they run.
        </Empty>
      }
    >
      {(rows) => (
        <Table
          main
          label="Tasks"
          rows={rows}
          idOf={({ id }) => id}
          columns={COLUMNS}
          onOpen={({ to }) => navigate(to)}
        />
      )}
    </Load>
  );
}
