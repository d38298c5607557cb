// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads the cluster templates and the resources of a checkout. @module */

import { CodedError, codeOf, detailOf, formatError } from "../../../lib/base/errors.ts";
import type { Reason } from "../../../lib/base/reason.ts";
import { longLoops } from "../../../lib/cosi/state/slices.ts";
import type { ResourceDraft } from "../../../lib/cosi/state/state.ts";
import type { Checkout } from "../../../adapters/git/checkout.ts";
import type { SopsFile } from "../../../lib/lang/sops/file.ts";
import { decodeText } from "../../../lib/base/text_encoding.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { SOURCE_TYPES } from "../../../resources/git_sources/source_types.ts";
import { GitSourceReason } from "../../../resources/reasons/git_sources.ts";
import { readDocuments } from "../../../resources/text/document.ts";
import { keyOf } from "../../../resources/templates/existing.ts";
import { faultsOf } from "../../../resources/templates/faults.ts";
import { loadTemplate, type RenderedTemplate } from "../../../resources/templates/load.ts";
import {
  classifyFile,
  type FileSelection,
  selectFiles,
} from "../../../resources/templates/folder.ts";
import { findDoubts } from "./doubts.ts";
import { describeManaged, type FileError, type Managed } from "./ownership.ts";

/** A cluster with its template, or a single resource. */
export type Definition =
  & Managed
  & { readonly line: number }
  & ({ readonly template: RenderedTemplate } | { readonly draft: ResourceDraft });

/** The definitions of a checkout and the paths of its files, or why it must not be applied. */
export type Contents =
  | {
    readonly definitions: readonly Definition[];
    readonly files: ReadonlySet<string>;
    readonly ignored: readonly FileError[];
    readonly doubts: ReadonlyMap<string, string>;
  }
  | { readonly isInvalid: true; readonly reason: Reason; readonly errors?: readonly FileError[] };

/** How a source reads a commit. */
export interface ReadOptions extends FileSelection {
  /** The keys for SOPS files, as in a key file; "" if the source has none. */
  readonly ageKey: string;
  /** What the source manages already. */
  readonly inventory: readonly Managed[];
}

/** Templates can render to far more than their own size. Each resource counts 1 KiB extra. */
const MAX_RENDERED_BYTES = 128 << 20;

/**
 * Reads the selected YAML files.
 *
 * @throws CodedError `resourceExhausted` past a limit of the whole checkout.
 */
export async function readDefinitions(
  checkout: Checkout,
  options: ReadOptions,
  signal: AbortSignal,
): Promise<Contents> {
  const { path, inventory } = options;
  let files: string[];
  try {
    files = selectFiles(checkout, options);
  } catch (error) {
    if (codeOf(error) !== "notFound" && codeOf(error) !== "invalidArgument") throw error;
    return {
      isInvalid: true,
      reason: GitSourceReason.GitCommitInvalid(`the path ${formatError(error)}`),
    };
  }
  const definitions = new Map<string, Definition>();
  const [errors, ignored]: [FileError[], FileError[]] = [[], []];
  const defining = new Set(inventory.map(({ file }) => file));
  let bytes = 0;
  for (const file of files) {
    await longLoops.pause();
    signal.throwIfAborted();
    const found = await readFile(checkout, file, options.ageKey).catch((error) => {
      const isUnrelated = detailOf(error, "isUnrelated") && !defining.has(file);
      (isUnrelated ? ignored : errors).push(...errorsOf(file, error));
      return [];
    });
    for (const definition of found) {
      const earlier = definitions.get(keyOf(definition));
      if (earlier === undefined) definitions.set(keyOf(definition), definition);
      else {
        const message = `${earlier.file}:${earlier.line} already defines ${
          describeManaged(earlier)
        }`;
        errors.push({ file, line: definition.line, message });
      }
      const drafts = "template" in definition ? definition.template.resources : [definition.draft];
      for (const { protoSpec } of drafts) bytes += 1024 + protoSpec.length;
    }
    if (bytes > MAX_RENDERED_BYTES) {
      throw new CodedError("resourceExhausted", "the rendered commit is larger than 128 MiB");
    }
  }
  if (errors.length > 0) {
    const count = errors.length === 1 ? "an error" : `${errors.length} errors`;
    return {
      errors,
      isInvalid: true,
      reason: GitSourceReason.GitCommitInvalid(`the commit has ${count}`),
    };
  }
  if (definitions.size > 0) {
    const [read, missing] = [
      new Set(files),
      inventory.filter((each) => !definitions.has(keyOf(each))),
    ];
    const unparsed = new Set(ignored.map(({ file }) => file));
    const doubts = await findDoubts(checkout, path, missing, { read, ignored: unparsed });
    return { definitions: [...definitions.values()], files: read, ignored, doubts };
  }
  const detail = `"${path || "."}" has no cluster template or resource` +
    (options.include.length + options.exclude.length > 0 ? " that the patterns select" : "");
  return { isInvalid: true, reason: GitSourceReason.GitCommitInvalid(detail) };
}

function errorsOf(file: string, error: unknown): readonly FileError[] {
  if (!(error instanceof CodedError)) throw error;
  const faults = faultsOf(error);
  if (faults.length > 0) return faults;
  const [line, problem] = [detailOf(error, "line"), error.details.problem ?? error.details.reason];
  const message = typeof problem === "string" ? problem : formatError(error.cause ?? error);
  return [{ file, line: typeof line === "number" ? line : 0, message }];
}

async function decryptWith(ageKey: string, text: string): Promise<SopsFile> {
  const { decryptSops } = await import("../../../lib/lang/sops/decrypt.ts");
  const advice = 'give the source that key with "batuta ctl source create --replace --age-key"';
  return await decryptSops(text, { read: () => ageKey, advice });
}

async function readFile(checkout: Checkout, file: string, ageKey: string): Promise<Definition[]> {
  const read = (path: string) => decodeText(checkout.read(path), path, { keepsUtf8Bom: true });
  const content = classifyFile(checkout.read(file), file);
  const { text } = content;
  if (content.kind === "template") {
    const directory = file.replace(/[^/]*$/, "");
    const readFile = (path: string) => read(path.startsWith("/") ? path : directory + path);
    const decrypt = (text: string) => decryptWith(ageKey, text);
    const template = await loadTemplate({ file, text, readFile, decrypt });
    const cluster = template.resources.find(({ metadata }) => metadata.type === Cluster.type);
    const line = cluster?.source.line ?? 1;
    return [{ type: Cluster.type, id: template.cluster, file, line, template }];
  }
  if (content.kind !== "resources") return [];
  return readDocuments(text, file).map((draft, index) => {
    const { type, id } = draft.metadata;
    const line = content.lines[index] ?? 0;
    if (SOURCE_TYPES.includes(type)) return { type, id, file, line, draft };
    const message = "a git source applies only cluster templates, machine classes, the access " +
      `policy, notification targets, silences and staged upgrades, not ${type}`;
    throw new CodedError("invalidArgument", message, { details: { line } });
  });
}
