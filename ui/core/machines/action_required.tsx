// SPDX-License-Identifier: AGPL-3.0-or-later

/** The summary at the top of the Fleet page: the server's open problems, and running tasks. @module */

import type { Obstacle } from "../../../proto/gen/batuta/view_pb.ts";
import { seek } from "../connection/fields.ts";
import { literal } from "../fleet/filter_terms.ts";
import { listClustersInRollout, type MachineRow } from "../fleet/row.ts";
import { path } from "../hooks/host.ts";
import { useProblems } from "../hooks/problems.ts";
import { useRawResources } from "../hooks/resources.ts";
import { Badge, type Tone } from "../parts/badge.tsx";
import { Failure } from "../parts/load.tsx";
import { Link, Text, Time } from "../parts/text.tsx";
import { count, formatList } from "../text/format.ts";

interface Line {
  readonly tone: Tone;
  readonly who: string;
  readonly reason: string;
  readonly to: string;
  /** Its clusters, or else its resources. */
  readonly places?: readonly string[];
  readonly sinceMs?: number;
}

const MAX_LINES = 7;
const TASKS = { namespace: "ephemeral", type: "OngoingTasks.omni.sidero.dev" };
const TITLE = 1;
const RESOURCE_ID = 6;
const ALL_PROBLEMS = "/?why=1";

/** Who has a problem, and the page that shows its next step. */
function subjectOf(
  { machine, clusters, count: total, refs }: Obstacle,
  rows: readonly MachineRow[],
): Pick<Line, "who" | "to"> {
  if (refs[0]?.type.startsWith("JoinRefusals.")) {
    return { who: `${count(total, "machine")} refused`, to: "/add" };
  }
  if (machine !== "") {
    const { reason = "" } = rows.find(({ id }) => id === machine) ?? {};
    const filtered = path`/machines?q=${`reason:${literal(reason)}`}&machine=${machine}`;
    return { who: count(total, "machine"), to: reason ? filtered : ALL_PROBLEMS };
  }
  if (clusters.length === 0) return { who: "Server", to: ALL_PROBLEMS };
  const to = clusters.length === 1 ? path`/clusters/${clusters[0] ?? ""}` : ALL_PROBLEMS;
  return { who: count(clusters.length, "cluster"), to };
}

function toneOf({ needsPerson, isFault, isOutage }: Obstacle): Tone {
  if (needsPerson || isOutage && isFault) return "attention";
  return isFault ? "offline" : "changing";
}

/** Shows one line per problem. The machines only provide the filters of the links. */
export function ActionRequired({ rows }: { rows: readonly MachineRow[] }) {
  const problems = useProblems();
  const tasks = useRawResources(TASKS).value ?? [];
  const { obstacles: all = [], omitted = 0 } = problems.value ?? {};
  const shown = all.length > MAX_LINES ? all.slice(0, MAX_LINES - 1) : all;
  const lines = shown.map((one): Line => ({
    ...subjectOf(one, rows),
    tone: toneOf(one),
    reason: one.reason,
    places: one.clusters.length > 0 || one.machine ? one.clusters : one.refs.map(({ id }) => id),
    sinceMs: one.since * 1000,
  }));
  if (shown.length < all.length) {
    const who = count(all.length - shown.length + omitted, "more problem");
    lines.push({ tone: "offline", who, reason: "see all with their next steps", to: ALL_PROBLEMS });
  }
  const names = new Map(tasks.length > 0 ? rows.map(({ id, name }) => [id, name]) : []);
  const titles = [...new Set(tasks.map((one) => seek(one, TITLE)?.string() ?? ""))]
    .map((title) => title.replace(/\S+$/, (id) => names.get(id) ?? id));
  // An upgrade or a rotation changes the configuration too.
  const withTask = new Set(tasks.map((one) => seek(one, RESOURCE_ID)?.string()));
  const rollouts = listClustersInRollout(rows).filter((cluster) => !withTask.has(cluster));
  titles.push(...rollouts.map((cluster) => `Rolling out a change to ${cluster}`));
  if (titles.length > 0 && lines.length < MAX_LINES) {
    lines.push({
      tone: "changing",
      who: `${count(tasks.length + rollouts.length, "task")} in progress`,
      reason: formatList(titles),
      to: "/changes?tab=tasks",
    });
  }
  return (
    <section className="needs" aria-label="Action required">
      {problems.status === "failed" && (
        <Failure what="load the open problems" error={problems.error} retry={problems.retry} />
      )}
      {!all.some(({ needsPerson, isOutage }) => needsPerson || isOutage) && (
        <p>{problems.status === "ready" && <Badge tone="running">No action required.</Badge>}</p>
      )}
      {lines.map(({ tone, who, reason, to, places = [], sinceMs = 0 }) => (
        <Link key={tone + reason} to={to}>
          <Badge tone={tone}>{who}</Badge> <Text value={reason} />{" "}
          <span className="muted">
            <Text value={formatList(places, 1)} />
          </span>{" "}
          <span className="muted">
            <Time ms={sinceMs} />
          </span>
        </Link>
      ))}
    </section>
  );
}
