// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Reads the YAML files of `batuta ctl apply` and `batuta ctl diff`, and writes single resources.
 *
 * @module
 */

import { dirname, join, resolve } from "node:path";
import { isSameBytes } from "../../../lib/base/bytes.ts";
import { CodedError, codeOf } from "../../../lib/base/errors.ts";
import type { RawResource } from "../../../lib/cosi/state/raw_resource.ts";
import type { ResourceDraft, State } from "../../../lib/cosi/state/state.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { hasSettings, listDroppedSettings } from "../../../resources/cluster/dropped_settings.ts";
import { isSourceManager, managerOf } from "../../../resources/git_sources/managed.ts";
import { SOURCE_TYPES } from "../../../resources/git_sources/source_types.ts";
import { ANNOTATION_MANAGED_BY_GITOPS } from "../../../resources/labels.ts";
import { isTemplate, looksLikeDefinition } from "../../../resources/templates/parse.ts";
import { type ConnectOptions, withState } from "../connect.ts";
import { type DocumentDraft, readDocuments } from "../../../resources/text/document.ts";
import { isStandardInput, readText } from "../../input_file.ts";
import { usageError } from "../../usage.ts";
import { resolveDrafts } from "../machine/name.ts";
import type { TemplateFile, TemplateOptions } from "../template/files.ts";
import type { SyncRequest } from "../template/plan.ts";
import { checkPatterns, type FolderFile, type PatternOptions, readFolder } from "../folder.ts";
import { annotationsWithLock } from "./apply_lock.ts";
import { warnOfDisabledBackups } from "./apply_warnings.ts";

/** The options that name the files and the server. */
export interface FileOptions extends ConnectOptions, TemplateOptions {}

/** A file that the user has named, or that a directory has. Only the former must define something. */
type InputFile = TemplateFile & { readonly kind: FolderFile["kind"] };

function readNamed(path: string, options: PatternOptions): readonly InputFile[] {
  if (isStandardInput(path) || !Deno.statSync(path).isDirectory) {
    const text = readText(path);
    const kind = isTemplate(text) ? "template" : "resources";
    return [{ path: isStandardInput(path) ? "-" : path, text, kind }];
  }
  for (const { name, isDirectory } of Deno.readDirSync(path)) {
    if (isDirectory || !/\.json$/i.test(name)) continue;
    console.error(`batuta: skipping ${join(path, name)}; to apply a JSON file, pass it with -f`);
  }
  return readFolder(path, options);
}

/** Reads resources and cluster templates. The files that a template names are not resources. */
export async function readInput(options: FileOptions) {
  checkPatterns(options);
  const files = new Map<string, InputFile>();
  for (const named of options.file) {
    try {
      for (const file of readNamed(named, options)) {
        // A directory may be named beside one of its files or subdirectories.
        const key = resolve(file.path);
        if (!files.has(key) || file.folder === undefined) files.set(key, file);
      }
    } catch (error) {
      throw usageOf(error, named);
    }
  }
  const found = [...files.values()].filter(({ kind }) => kind === "template");
  const { templates, included } = found.length === 0
    ? { templates: [], included: new Set<string>() }
    : await (await import("../template/files.ts")).loadTemplates(found, options, false);
  const documents = [...files.values()].flatMap(({ path, text, kind, folder }) => {
    if (kind === "template") return [];
    if (included.size > 0 && path !== "-" && included.has(Deno.realPathSync(path))) return [];
    // A file that names one of our types may be a resource with a typo.
    if (kind === "other" && !looksLikeDefinition(text)) {
      if (resolve(dirname(path)) === resolve(folder ?? "")) {
        console.error(`batuta: skipping ${path}, which has no template or resource`);
      }
      return [];
    }
    try {
      return readDocuments(text, path === "-" ? "standard input" : path);
    } catch (error) {
      throw usageOf(error, path);
    }
  });
  return { templates, documents };
}

function usageOf(error: unknown, path: string): unknown {
  if (error instanceof Deno.errors.NotFound) return usageError(`file "${path}" does not exist`);
  if (codeOf(error) !== "invalidArgument" || !(error instanceof CodedError)) return error;
  const cause = error.cause instanceof Error ? `: ${error.cause.message}` : "";
  return usageError(`${error.message}${cause}`);
}

/** The result of applying one resource. */
export type Outcome = "created" | "updated" | "unchanged";

/** The stored resource that a draft would replace. */
export async function findStored(
  state: State,
  draft: ResourceDraft,
): Promise<RawResource | undefined> {
  try {
    return await state.get(draft.metadata);
  } catch (error) {
    if (codeOf(error) === "notFound") return undefined;
    throw error;
  }
}

/** A git source adds its annotation itself, so the same file is no change. */
async function withSourceMark(state: State, draft: ResourceDraft): Promise<ResourceDraft> {
  // The plan reports a missing permission.
  const stored = await findStored(state, draft).catch((error) => {
    if (codeOf(error) === undefined) throw error;
  });
  const manager = stored && managerOf(stored.metadata);
  if (!manager || !isSourceManager(manager)) return draft;
  const annotations = { [ANNOTATION_MANAGED_BY_GITOPS]: manager, ...draft.metadata.annotations };
  return { ...draft, metadata: { ...draft.metadata, annotations } };
}

/** An export of the stored version is sent as an edit, which removes settings on purpose. */
async function withStoredMetadata(state: State, draft: DocumentDraft): Promise<ResourceDraft> {
  const { metadata, exportedVersion } = draft;
  const isCluster = metadata.type === Cluster.type;
  if (SOURCE_TYPES.includes(metadata.type)) return await withSourceMark(state, draft);
  if (!isCluster && !(exportedVersion && hasSettings(metadata))) return draft;
  const stored = (await findStored(state, draft))?.metadata;
  const annotations = isCluster ? annotationsWithLock(draft, stored) : metadata.annotations;
  const version = stored && exportedVersion === stored.version ? stored.version : metadata.version;
  return { ...draft, metadata: { ...metadata, annotations, version } };
}

function samePairs(
  left: Readonly<Record<string, string>>,
  right: Readonly<Record<string, string>>,
): boolean {
  const keys = Object.keys(left);
  return keys.length === Object.keys(right).length && keys.every((key) => left[key] === right[key]);
}

/**
 * Creates a resource, or gives the stored one the draft's spec, labels and annotations.
 *
 * @param expected The version to replace; by default, the current version.
 */
export async function applyDraft(
  state: State,
  draft: ResourceDraft,
  { expected }: { readonly expected?: RawResource } = {},
): Promise<Outcome> {
  const stored = expected ?? await findStored(state, draft);
  if (stored === undefined) {
    await state.create(draft);
    return "created";
  }
  const { labels, annotations } = draft.metadata;
  const { metadata } = stored;
  if (
    isSameBytes(stored.protoSpec, draft.protoSpec) && samePairs(metadata.labels, labels) &&
    samePairs(metadata.annotations, annotations)
  ) return "unchanged";
  const next = { ...draft, metadata: { ...metadata, labels, annotations } };
  await state.update(next, { owner: "", expectedPhase: "running" });
  for (const key of expected ? [] : listDroppedSettings(metadata, next.metadata)) {
    console.error(
      `batuta: warning: the file lacks ${key}, so "${metadata.id}" has lost this setting`,
    );
  }
  return "updated";
}

/** Reads all files, then runs `work` with a connection and the resources to write. */
export async function withDrafts<T>(
  options: FileOptions,
  work: (request: SyncRequest) => Promise<T>,
): Promise<T> {
  const { templates, documents: files } = await readInput(options);
  if (files.length + templates.length === 0) {
    throw usageError(`no resources found in ${options.file.join(", ")}`);
  }
  return await withState(options, async (state, channel) => {
    const drafts: ResourceDraft[] = [];
    for (const draft of await resolveDrafts(state, files)) {
      warnOfDisabledBackups(draft);
      drafts.push(await withStoredMetadata(state, draft));
    }
    return await work({ drafts, templates, state, channel });
  });
}
