// SPDX-License-Identifier: AGPL-3.0-or-later

/** Formats the status of git sources. @module */

import { create } from "@bufbuild/protobuf";
import { timestampMs } from "@bufbuild/protobuf/wkt";
import { ctl } from "../../../lib/base/shell.ts";
import { oneLine } from "../../../lib/base/words.ts";
import {
  type GitSourceError,
  type GitSourceInfo,
  GitSourceSettingsSchema,
  GitSourceStatusSpecSchema,
} from "../../../proto/gen/batuta/git_source_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { describeOrder } from "../../../resources/staged_upgrades/summary.ts";
import { timeOf } from "../output/rows.ts";
import { describePause } from "../../../resources/reasons/rollout.ts";
import { adviceOf } from "../../../resources/reasons/declared_remedies.ts";

const NO_SETTINGS = create(GitSourceSettingsSchema);
const MAX_IGNORED = 5;
const NO_STATUS = create(GitSourceStatusSpecSchema);

/** The author, the end and the reason; empty if the pause has none of them. */
export function describeSuspension({ pause }: GitSourceInfo): string {
  if (!pause?.author && !pause?.reason && !pause?.until) return "";
  const until = pause.until && timeOf(timestampMs(pause.until));
  return describePause(until, pause.reason, pause.author);
}

/** The row of a source in `source list`. */
export function rowOf(info: GitSourceInfo) {
  const { name, settings = NO_SETTINGS, status = NO_STATUS, suspended } = info;
  const { url, ref, path, account } = settings;
  const applied = status.appliedCommit.slice(0, 12);
  return {
    name,
    url,
    ref,
    path,
    applied,
    status: status.code || (suspended ? "Suspended" : "Synced"),
    account,
    message: status.message || describeSuspension(info),
  };
}

function formatError({ file, line, message }: GitSourceError): string {
  return `${file}${line > 0 ? `:${line}` : ""}${file && ": "}${message}`;
}

function section(title: string, lines: readonly string[]): string[] {
  return lines.length === 0 ? [] : ["", `${title}:`, ...lines.map((line) => `  ${oneLine(line)}`)];
}

/** The text of `source status`. */
export function formatStatus(info: GitSourceInfo, withoutProblem = "Synced"): string {
  const { name, settings = NO_SETTINGS, status = NO_STATUS } = info;
  const clusters = status.inventory.filter(({ type }) => type === Cluster.type);
  const fields = {
    Source: name,
    URL: settings.url,
    Ref: settings.ref,
    Path: settings.path,
    Include: settings.include.join(", "),
    Exclude: settings.exclude.join(", "),
    Upgrades: settings.upgrades?.strategy ?? "",
    Order: clusters.length > 1 && settings.upgrades?.strategy !== "immediate"
      ? describeOrder(settings.upgrades ?? { canary: "", waves: [] })
      : "",
    Account: settings.account,
    Planners: settings.planners.join(", "),
    "Host key": settings.hostKeys.join(", "),
    Webhook: info.webhookUrl,
    Deletions: settings.allowDestructive ? "allowed without a confirmation" : "",
    Suspended: info.suspended ? describeSuspension(info) || "yes" : "",
    Commit: status.commit,
    Applied: status.appliedCommit === status.commit ? "" : status.appliedCommit || "nothing yet",
    "Last check": timeOf(info.checkedMs),
    "Last write": timeOf(status.appliedMs),
    Clusters: clusters.map(({ id }) => id).join(", "),
    Status: status.code === "" ? withoutProblem : `${status.code}: ${status.message}`,
  };
  const ignored = status.ignored.slice(0, MAX_IGNORED).map(formatError)
    .concat(status.ignored.length > MAX_IGNORED ? 'and more; see "-o yaml", or use --exclude' : []);
  const approve = (id: string): string => ctl("rollout", "approve", `source/${name}/${id}`);
  const nextStep = status.confirmation === ""
    ? adviceOf(status.code)
    : approve(status.confirmation);
  return [
    ...Object.entries(fields).filter(([, value]) => value !== "")
      .map(([label, value]) => `${`${label}:`.padEnd(12)}${oneLine(value)}`),
    ...section("Errors", status.errors.map(formatError)),
    ...section(
      "Held back",
      status.held.map(({ name, code, confirmation }) =>
        `${name}: ${code}${confirmation && ` (only this: ${approve(confirmation)})`}`
      ),
    ),
    ...section("Changes that are not applied", status.pending),
    ...section("Destructive effects", status.destructive),
    ...section(`Drift that was corrected at ${timeOf(status.driftMs)}`, status.drift),
    ...section("Ignored files", ignored),
    ...section("Next step", nextStep === "" ? [] : [nextStep]),
    "",
  ].join("\n");
}
