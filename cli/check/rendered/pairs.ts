// SPDX-License-Identifier: AGPL-3.0-or-later

/** Gives each node its rendered file, and reports the files and nodes that are left over. @module */

import { listConfigErrors } from "../../../talos/config/validate/validate.ts";
import { isNewerThanSchema } from "../../../talos/config/schema/unknown_document.ts";
import { CodedError, codeOf, formatError } from "../../../lib/base/errors.ts";
import { listedNames } from "../../../lib/base/words.ts";
import {
  announcedUpgrade,
  type ChangedNode,
  installerVersionOf,
  invalid,
  type KnownNode,
  unchanged,
} from "../change/changed_node.ts";
import { identityOf, withKeysOf } from "../change/identity.ts";
import { whyConfigUnread } from "../node_config.ts";
import { CheckReason } from "../../../resources/reasons/check.ts";
import { type CheckLine, lineOfReason, linesOf, notChecked, onEachNode } from "../report.ts";
import type { RenderedFile, Rendering } from "./files.ts";
import { type MatchedNode, matchFiles } from "./match.ts";
import { nodeOfFile } from "./node_of_file.ts";
import { correctBase } from "./correction.ts";
import { findStrayFiles } from "./stray_keys.ts";

interface Pairing {
  /** The version of `--talos`. */
  readonly talos: string | undefined;
  readonly runningTalos: string | undefined;
  /** Validates a node's new configuration. */
  change(node: KnownNode, config?: string, target?: string): ChangedNode;
}

interface PairedNode extends ChangedNode {
  readonly hasOtherKeys?: boolean;
  /** Its file has another Talos CA than the other files of its cluster. */
  readonly isStray?: boolean;
  /** Why Talos cannot load its base, which the file corrects. */
  readonly baseError?: string | undefined;
}

const OTHER_KEYS = "the files have other keys and certificates than";

/** Returns the error for a file that cannot be loaded. */
function attempt<T>(read: () => T): T | CodedError {
  try {
    return read();
  } catch (error) {
    if (error instanceof CodedError && codeOf(error) === "invalidArgument") return error;
    throw error;
  }
}

/** Validation names more mistakes than the loader, and quotes no values. */
function refusalsOf(file: RenderedFile, version: string, error?: CodedError): CheckLine[] {
  const errors = listConfigErrors(file.text, version);
  return (errors.length > 0 || !error ? errors : [formatError(error)]).flatMap(invalid);
}

/** No node can have had a base that its Talos does not load, unless that Talos is unknown. */
function pairWithRefusedBase(node: KnownNode, file: RenderedFile, pairing: Pairing): PairedNode {
  const { config: base, talosVersion, live } = node;
  const config = live || isNewerThanSchema(talosVersion)
    ? undefined
    : correctBase(base, file.text, talosVersion);
  if (config === undefined) return pairing.change(node);
  const [baseError] = listConfigErrors(base, talosVersion).flatMap(invalid);
  return { ...pair({ ...node, config }, file, pairing), baseError: baseError?.message };
}

function pair(node: KnownNode, file: RenderedFile, pairing: Pairing): PairedNode {
  const { talos, change } = pairing;
  if (file.text === node.config) return change(node);
  if (whyConfigUnread(node)) return pairWithRefusedBase(node, file, pairing);
  const target = talos ?? announcedUpgrade(node, file.documents);
  const rekeyed = attempt(() => withKeysOf(node.config, file.text));
  if (rekeyed instanceof CodedError) {
    return unchanged(node, target, refusalsOf(file, target ?? node.talosVersion, rekeyed));
  }
  return { ...change(node, rekeyed ?? file.text, target), hasOtherKeys: rekeyed !== undefined };
}

function newNodeOf(file: RenderedFile, version: string): ChangedNode {
  const identity = attempt(() => identityOf(file.text));
  const errors = refusalsOf(file, version, identity instanceof CodedError ? identity : undefined);
  const node = { ...nodeOfFile(file, version), name: file.path, nodename: "" };
  return { ...unchanged(node, undefined, errors), isNew: true };
}

function describeKeys({ live, hasOtherKeys, isStray, isNew }: PairedNode): CheckLine[] {
  if (isStray && live === undefined && (hasOtherKeys || isNew)) {
    return [
      lineOfReason(
        "serious",
        CheckReason.OtherSecrets(
          `${OTHER_KEYS} the rest of the cluster: such a node cannot be a member`,
        ),
      ),
    ];
  }
  if (!hasOtherKeys) return [];
  return live === undefined
    ? [notChecked("secrets", `${OTHER_KEYS} the base, so they count as generated anew`)]
    : [
      lineOfReason(
        "serious",
        CheckReason.OtherSecrets(
          `${OTHER_KEYS} the nodes: applying them would cut the nodes off from the cluster`,
        ),
      ),
    ];
}

/** @throws CodedError `invalidArgument` if no file belongs to any node. */
export function pairWithFiles(
  known: readonly MatchedNode[],
  { files, unreadable, skipped, hasFolder }: Rendering,
  pairing: Pairing,
): { readonly nodes: readonly ChangedNode[]; readonly files: readonly CheckLine[] } {
  const matches = matchFiles(known, files);
  const used = new Set(matches.values());
  const others = files.filter((file) => !used.has(file));
  if (matches.size === 0 && unreadable.length === 0) {
    throw new CodedError(
      "invalidArgument",
      `Cannot match ${listedNames(others.map(({ path }) => path))} to any of the nodes ${
        listedNames(known.map(({ name }) => name))
      }: name each file after the host name or the address of its node`,
    );
  }
  const strays = findStrayFiles(matches, others);
  const nodes = known.map((node): PairedNode => {
    const file = matches.get(node);
    return file
      ? { ...pair(node, file, pairing), isStray: strays.has(file) }
      : pairing.change(node);
  });
  const added = others.map((file): PairedNode => ({
    ...newNodeOf(
      file,
      pairing.talos ?? pairing.runningTalos ?? installerVersionOf(file.documents) ??
        known[0]?.talosVersion ?? "",
    ),
    isStray: strays.has(file),
  }));
  const changed = nodes.filter(({ config, wanted, errors }) =>
    wanted !== config || errors.length > 0
  );
  const lines = [
    ...unreadable.flatMap(({ problem }) => invalid(problem)),
    ...onEachNode([...nodes, ...added], describeKeys),
    ...onEachNode(nodes, ({ baseError }) =>
      linesOf(
        "warning",
        "InvalidBase",
        baseError &&
          `Talos refuses the base (${baseError}), so the corrected values are not compared`,
      )),
    ...onEachNode(
      added,
      () => [
        lineOfReason(
          "warning",
          CheckReason.FileWithoutNode(
            "no node is left for the file, so it is checked as a new node",
          ),
        ),
      ],
    ),
    ...onEachNode(
      known.filter((node) => !matches.has(node)),
      () => linesOf(hasFolder ? "warning" : "info", "NodeWithoutFile", "no file is for the node"),
    ),
    ...skipped.length === 0 ? [] : linesOf(
      "info",
      "FileSkipped",
      `skipped, because no whole machine configuration: ${
        listedNames(skipped.map(({ path }) => path))
      }`,
    ),
    ...linesOf("ok", "Passed", `nodes with a file: ${matches.size}, changed: ${changed.length}`),
  ];
  return { nodes: [...nodes, ...added], files: lines };
}
