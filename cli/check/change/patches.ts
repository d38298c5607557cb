// SPDX-License-Identifier: AGPL-3.0-or-later

/** Applies the proposed patches to a copy of a node's configuration. @module */

import { codeOf, formatError } from "../../../lib/base/errors.ts";
import { encodeConfig, loadConfig } from "../../../talos/config/config_load.ts";
import { applyPatches } from "../../../talos/config/patch/patch.ts";
import {
  type ChangedNode,
  invalid,
  type KnownNode,
  unchanged,
  withConfig,
} from "./changed_node.ts";
import type { ProposedPatch } from "./proposal.ts";

/** Merges the patches into `config` as `talosctl patch machineconfig` does. */
export function withPatches(
  node: KnownNode,
  config: string,
  patches: readonly ProposedPatch[],
  target: string | undefined,
): ChangedNode {
  let wanted = config;
  for (const { file, text } of patches.filter(({ role }) => (role ?? node.role) === node.role)) {
    try {
      wanted = encodeConfig(loadConfig(applyPatches(wanted, [text])));
    } catch (error) {
      if (codeOf(error) !== "invalidArgument") throw error;
      const lines = invalid(`${file}: ${formatError(error)}`);
      const nextStep = 'If the nodes have this file already, pass its rendering with "--config".';
      return unchanged(node, target, lines.map((line) => ({ ...line, nextStep })));
    }
  }
  return withConfig(node, wanted, target);
}
