// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads the counters of the controller engine from a server's `/metrics`. @module */

/** The values of the series, by their text without prefix and suffix, such as `writes{…}`. */
export type Counts = ReadonlyMap<string, number>;

const SERIES = /^batuta_controller_(\w+)_total(\{.*\}) (\S+)$/gm;
const CONTROLLERS_SHOWN = 20;
const CAUSES_SHOWN = 4;

/** The counters, less those of an earlier reading. */
export async function readCounts(apiPort: number, since?: Counts): Promise<Counts> {
  const reply = await fetch(`http://127.0.0.1:${apiPort}/metrics`);
  const text = await reply.text();
  if (!reply.ok) throw new Error(`Cannot read /metrics: status ${reply.status}: ${text}`);
  return new Map(
    text.matchAll(SERIES).map(([, name, labels, value]) => {
      const key = `${name}${labels}`;
      return [key, Number(value) - (since?.get(key) ?? 0)];
    }),
  );
}

/** The series that start with a prefix: the value of their last label and their count, largest first. */
function ranked(counts: Counts, prefix: string): (readonly [string, number])[] {
  return [...counts].filter(([key, count]) => key.startsWith(prefix) && count > 0)
    .map(([key, count]) => [key.split('"').at(-2) ?? "", count] as const)
    .sort((a, b) => b[1] - a[1]);
}

/** The sum of a counter over all controllers, or for one. */
export function totalOf(counts: Counts, name: string, controller?: string): number {
  const prefix = controller === undefined ? `${name}{` : `${name}{controller="${controller}"`;
  return ranked(counts, prefix).reduce((sum, [, count]) => sum + count, 0);
}

/** A table of the busiest controllers and their main causes, per cluster. */
export function describeCounts(counts: Counts, clusters: number): string {
  const each = (count: number): string => (count / clusters).toFixed(0);
  const rows = ranked(counts, "wakeups{").slice(0, CONTROLLERS_SHOWN).map(([controller]) => {
    const numbers = ["wakeups", "writes"]
      .map((name) => each(totalOf(counts, name, controller)).padStart(10));
    const causes = ranked(counts, `triggers{controller="${controller}"`).slice(0, CAUSES_SHOWN)
      .map(([cause, count]) => `${cause.replace(".omni.sidero.dev", "")} ${each(count)}`);
    return `${numbers.join("")}  ${controller}  ${causes.join(", ")}`;
  });
  return ["reconciles    writes  controller and causes", ...rows].join("\n");
}
