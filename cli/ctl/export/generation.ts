// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Finds the arguments and patches with which `talosctl gen config` produces the exported machine
 * configurations. The user's patches keep their text. Further patches have what the server adds.
 *
 * @module
 */

import { codeOf } from "../../../lib/base/errors.ts";
import { shellWord } from "../../../lib/base/shell.ts";
import type { ExportedCluster, ExportedMachine } from "../../../proto/gen/batuta/export_pb.ts";
import { editsBetween } from "../../../talos/config/adoption/edits.ts";
import {
  type DerivedPatch,
  derivePatches,
  patchesFor,
} from "../../../talos/config/adoption/patches.ts";
import { loadConfig } from "../../../talos/config/config_load.ts";
import { formatContract, parseContract } from "../../../talos/config/contract.ts";
import { configFacts, parseDocuments } from "../../../talos/config/documents.ts";
import { generateConfig } from "../../../talos/config/generate/generate.ts";
import type { MachineType } from "../../../talos/config/generate/input.ts";
import { applyPatches } from "../../../talos/config/patch/patch.ts";
import { bundleFromYaml } from "../../../talos/config/secrets/bundle.ts";

/** A machine that has a configuration. */
export interface Node extends Omit<ExportedMachine, "$typeName"> {
  /** Unique, and safe as a file name. */
  readonly name: string;
  readonly machineType: MachineType;
}

/** The exported cluster. */
export interface Exported extends Omit<ExportedCluster, "$typeName"> {
  /** The cluster's name in Talos. */
  readonly name: string;
  readonly endpoint: string;
  readonly nodes: readonly Node[];
}

const SCRIPT_HEADER = `#!/bin/sh
# Generates the machine configurations from secrets.yaml and the patches.
# Usage: sh generate.sh [DIRECTORY]
set -eu
umask 077
out=\${1:-$(dirname "$0")/generated}
case $out in /*) ;; *) out=$PWD/$out ;; esac
mkdir -p "$out"
cd "$(dirname "$0")"
`;

/** Returns a function that maps each ID to its own file name. */
export function fileNamer(): (id: string, wanted?: string) => string {
  const names = new Map<string, string>();
  const taken = new Set<string>();
  return (id, wanted = id) => {
    const stem = wanted.toLowerCase().replace(/[^a-z0-9_.-]+|^[.-]/g, "_").slice(0, 100);
    let name = names.get(id) ?? stem;
    for (let number = 2; !names.has(id) && taken.has(name); number++) name = `${stem}-${number}`;
    names.set(id, name);
    taken.add(name);
    return name;
  };
}

/** Applies the user's patches to the output of `talosctl`, and compares it with the goal. */
function replay(cluster: Exported, node: Node) {
  const facts = configFacts(parseDocuments(node.config));
  const install = {
    installDisk: facts.installDisk ?? "/dev/sda",
    installImage: facts.installImage ?? "ghcr.io/siderolabs/installer",
  };
  let text = generateConfig({
    bundle: bundleFromYaml(cluster.secrets),
    clusterName: cluster.name,
    endpoint: cluster.endpoint,
    kubernetesVersion: cluster.kubernetesVersion,
    contract: parseContract(cluster.contract),
    machineType: node.machineType,
    options: install,
  });
  const patches = node.patches.filter((patch) => {
    try {
      text = applyPatches(text, [patch.text]);
      return true;
    } catch (error) {
      // The patch depends on a value that only the server adds, so the derived patches replace it.
      if (codeOf(error) === "invalidArgument") return false;
      throw error;
    }
  });
  return {
    ...node,
    ...install,
    patches,
    edits: editsBetween(loadConfig(text), loadConfig(node.config)),
  };
}

/** The patch files and `generate.sh`, by their paths. */
export function generationFiles(cluster: Exported): Map<string, string> {
  const replayed = cluster.nodes.map((node) => replay(cluster, node));
  const derived = derivePatches(replayed);
  const [files, nameOf] = [new Map<string, string>(), fileNamer()];
  const add = (path: string, text: string): string => {
    files.set(path, text);
    return path;
  };
  const commands = replayed.map((node) => {
    const scopeOf = ({ machineId, machineType, isPreparation }: DerivedPatch) =>
      (machineId ? `node-${node.name}` : machineType ?? "cluster") +
      (isPreparation ? ".delete" : "");
    const paths = [
      ...node.patches.map(({ id, text }) => add(`patches/${nameOf(id)}.yaml`, text)),
      ...patchesFor(derived, node).map((patch) =>
        add(`patches/server/${scopeOf(patch)}.yaml`, patch.text)
      ),
    ];
    const flag = node.machineType === "worker" ? "worker" : "control-plane";
    const lines = [
      ["--with-secrets", "secrets.yaml", "--with-docs=false", "--with-examples=false"],
      ["--talos-version", formatContract(parseContract(cluster.contract))],
      ["--kubernetes-version", cluster.kubernetesVersion],
      ["--install-disk", node.installDisk],
      ["--install-image", node.installImage],
      ...paths.map((path) => [`--config-patch-${flag}`, `@${path}`]),
    ].map((words) => words.map(shellWord).join(" "));
    return [
      `talosctl gen config ${shellWord(cluster.name)} ${shellWord(cluster.endpoint)}`,
      ...lines,
      `--force --output-types ${node.machineType} --output "$out/${node.name}.yaml"`,
    ].join(" \\\n  ");
  });
  return files.set(
    "generate.sh",
    [SCRIPT_HEADER, ...commands.map((each) => `${each}\n`)].join("\n"),
  );
}
