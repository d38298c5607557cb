// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads the change that the command line proposes. @module */

import { readText } from "../../input_file.ts";
import { type LiveNode } from "../live_cluster.ts";
import { readRendering, type Rendering } from "../rendered/files.ts";
import { credentialsOfText, decryptedValuesOf } from "../secrets.ts";
import { decryptIfSops } from "../../sops.ts";
import { usageError } from "../../usage.ts";

export interface ProposalOptions {
  readonly config?: readonly string[];
  readonly patch?: readonly string[];
  readonly patchControlPlane?: readonly string[];
  readonly patchWorker?: readonly string[];
  readonly talos?: string;
  readonly kubernetes?: string;
}

export interface ProposedPatch {
  readonly file: string;
  readonly text: string;
  /** Absent for all nodes. */
  readonly role: LiveNode["role"] | undefined;
  readonly secrets: readonly string[];
}

/** The versions have no leading `v`. */
export interface Proposal {
  /** The Talos version that the user says the nodes run, whatever their installers name. */
  readonly runningTalos?: string | undefined;
  /** The patches apply on top of it. */
  readonly rendering?: Rendering | undefined;
  readonly patches: readonly ProposedPatch[];
  readonly talos: string | undefined;
  readonly kubernetes: string | undefined;
  readonly secrets: readonly string[];
}

function readVersion(
  option: string,
  text: string | undefined,
  example: string,
): string | undefined {
  const version = text?.trim().replace(/^v/i, "");
  if (version === undefined || /^1\.\d{1,3}\.\d+(?:-[\w.-]+)?$/.test(version)) return version;
  throw usageError(`${option} must be a full version such as ${example}: got "${text}"`);
}

/** Users of talosctl write `@FILE`. */
async function readPatch(name: string, role: ProposedPatch["role"]): Promise<ProposedPatch> {
  const file = name.replace(/^@/, "");
  const stored = readText(file);
  const text = await decryptIfSops(stored, file);
  return {
    file,
    text,
    role,
    secrets: [...credentialsOfText(text), ...decryptedValuesOf(stored, text)],
  };
}

/** Returns `undefined` if the options propose no change. */
export async function readProposal(options: ProposalOptions): Promise<Proposal | undefined> {
  const { patch = [], patchControlPlane = [], patchWorker = [] } = options;
  const talos = readVersion("--talos", options.talos, "1.14.1");
  const kubernetes = readVersion("--kubernetes", options.kubernetes, "1.35.2");
  const patches = await Promise.all([
    ...patch.map((file) => readPatch(file, undefined)),
    ...patchControlPlane.map((file) => readPatch(file, "controlplane")),
    ...patchWorker.map((file) => readPatch(file, "worker")),
  ]);
  const rendering = options.config && await readRendering("--config", options.config);
  if (patches.length === 0 && (rendering ?? talos ?? kubernetes) === undefined) return undefined;
  const secrets = [...patches.flatMap(({ secrets }) => secrets), ...rendering?.secrets ?? []];
  return { rendering, patches, talos, kubernetes, secrets };
}
