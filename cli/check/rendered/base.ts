// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta check --base`: compares two renderings, and calls no cluster. @module */

import { listConfigErrors } from "../../../talos/config/validate/validate.ts";
import { CodedError } from "../../../lib/base/errors.ts";
import { isLowerVersion } from "../../../lib/lang/version.ts";
import { SCHEMA_VERSION } from "../../../talos/config/schema/schema.ts";
import { installerVersionOf, invalid } from "../change/changed_node.ts";
import { previewChange } from "../change/preview.ts";
import type { Proposal } from "../change/proposal.ts";
import { assembleReport } from "../assemble.ts";
import { type CheckLine, type CheckReport, notChecked, onEachNode } from "../report.ts";
import { readRendering, type Rendering } from "./files.ts";
import type { MatchedNode } from "./match.ts";
import { nodeOfFile } from "./node_of_file.ts";

const WITHOUT_CLUSTER = notChecked(
  "health, what the nodes really run, their disks, links and DHCP addresses, the CNI and the workloads",
  "--base reads no cluster",
);

function describeVersion({ file, talosVersion }: MatchedNode): CheckLine[] {
  if (installerVersionOf(file?.documents ?? []) !== undefined) return [];
  const cause = `the base names no installer, so ${talosVersion} is assumed`;
  return [{ ...notChecked("the Talos version", cause), nextStep: "Pass --talos." }];
}

/** The errors that a newer Talos would not report. The preview omits those that the base has too. */
function findTooNew({ config, talosVersion }: MatchedNode): CheckLine[] {
  const errors = new Set(listConfigErrors(config, talosVersion));
  if (errors.size === 0) return [];
  return [...errors.difference(new Set(listConfigErrors(config, SCHEMA_VERSION)))].flatMap(invalid);
}

/** A file is broken if it was a configuration in the base, and is not if it was the same there. */
function judgedBy(base: Rendering, rendering: Rendering): Rendering {
  const lost = new Set(base.files.map(({ stem }) => stem))
    .difference(new Set(rendering.files.map(({ stem }) => stem)));
  const texts = new Map(base.unreadable.map(({ stem, text }) => [stem, text]));
  return {
    ...rendering,
    skipped: rendering.skipped.filter(({ stem }) => !lost.has(stem)),
    unreadable: [
      ...rendering.unreadable.filter(({ stem, text }) => texts.get(stem) !== text),
      ...rendering.skipped.filter(({ stem }) => lost.has(stem)).map((file) => (
        { ...file, problem: `${file.path}: unlike the base, it is no whole machine configuration` }
      )),
    ],
  };
}

/**
 * The installer of the base tells which Talos a node runs. Unless the change raises that, `--talos`
 * replaces it, because users who upgrade with other tools leave it stale.
 */
export async function reportOnBase(
  paths: readonly string[],
  proposal: Proposal,
  accepted: ReadonlySet<string>,
): Promise<CheckReport> {
  const base = await readRendering("--base", paths);
  if (base.files.length === 0) {
    throw new CodedError("invalidArgument", `${base.unreadable[0]?.problem}`);
  }
  const [installers, rendered] = [base.files, proposal.rendering?.files ?? []]
    .map((files) => files.flatMap(({ documents }) => installerVersionOf(documents) ?? []));
  const versions = [...new Set(installers)];
  const raises = [...new Set(rendered)].some((version) =>
    versions.length > 0 && versions.every((old) => isLowerVersion(old, version))
  );
  const running = raises ? undefined : proposal.talos;
  const nodes = base.files.map((file) =>
    nodeOfFile(file, running ?? installerVersionOf(file.documents) ?? SCHEMA_VERSION)
  );
  const secrets = [...proposal.secrets, ...base.secrets];
  const rendering = proposal.rendering && judgedBy(base, proposal.rendering);
  const talos = raises ? proposal.talos : undefined;
  const own = { ...proposal, rendering, secrets, talos, runningTalos: running };
  const { lines, files, diffs } = await previewChange(nodes, own, undefined);
  const wanted = rendering?.files ?? [];
  const tooNew = running === undefined
    ? []
    : onEachNode(wanted.map((file) => nodeOfFile(file, running)), findTooNew)
      .filter(({ message }) => !lines.some((line) => line.message === message));
  const { uncompared = [], ignored = [] } = Object.groupBy(
    base.unreadable,
    ({ stem }) => wanted.some((file) => file.stem === stem) ? "uncompared" : "ignored",
  );
  const describe = ({ problem }: { problem: string }) => notChecked("a file of the base", problem);
  return assembleReport({
    nodes: nodes.map((node) => ({ ...node, address: node.addresses[0]?.split("/")[0] ?? "" })),
    proposal: own,
    diffs,
    accepted,
    sections: [
      ["files", [
        ...files,
        WITHOUT_CLUSTER,
        ...ignored.map(describe),
        ...running === undefined ? onEachNode(nodes, describeVersion) : [],
      ]],
      ["change", [...lines, ...tooNew, ...uncompared.map(describe)]],
    ],
  });
}
