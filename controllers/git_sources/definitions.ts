// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Reads the cluster templates and the resources of a checkout. Other YAML files,
 * such as patches and manifests, must be well-formed but are applied only through a template.
 *
 * @module
 */

import { CodedError, codeOf, detailOf, formatError } from "../../base/errors.ts";
import type { Reason } from "../../base/reason.ts";
import { longLoops } from "../../cosi/state/slices.ts";
import type { ResourceDraft } from "../../cosi/state/state.ts";
import type { Checkout } from "../../git/checkout.ts";
import { decodeText } from "../../lang/text_encoding.ts";
import type { YamlNode } from "../../lang/yaml/node.ts";
import { parseYaml } from "../../lang/yaml/parse.ts";
import { AccessPolicy } from "../../resources/auth/access_policy.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { MachineClass } from "../../resources/machine/machine_class.ts";
import { NotificationSilence } from "../../resources/notifications/notification_silence.ts";
import { NotificationTarget } from "../../resources/notifications/notification_target.ts";
import { GitSourceReason } from "../../resources/reasons/git_sources.ts";
import { StagedUpgradeConfig } from "../../resources/staged_upgrades/staged_upgrade_config.ts";
import { readDocuments } from "../../resources/text/document.ts";
import { keyOf } from "../../templates/existing.ts";
import { faultsOf } from "../../templates/faults.ts";
import { loadTemplate, type RenderedTemplate } from "../../templates/load.ts";
import { isTemplate } from "../../templates/parse.ts";
import { describeManaged, type FileError, type Managed } from "./ownership.ts";

/** A cluster with its template, or a single resource. */
export type Definition =
  & Managed
  & { readonly line: number }
  & ({ readonly template: RenderedTemplate } | { readonly draft: ResourceDraft });

/** The definitions of a checkout and the paths of its files, or why it must not be applied. */
export type Contents =
  | { readonly definitions: readonly Definition[]; readonly files: ReadonlySet<string> }
  | { readonly reason: Reason; readonly errors?: readonly FileError[] };

/** No GitSource: a commit could choose any account, and read any repository with its credentials. */
const RESOURCE_TYPES: readonly string[] = [
  MachineClass,
  AccessPolicy,
  NotificationTarget,
  NotificationSilence,
  StagedUpgradeConfig,
].map(({ type }) => type);

/** Templates can render to far more than their own size. Each resource counts 1 KiB extra. */
const MAX_RENDERED_BYTES = 128 << 20;

/**
 * Reads all YAML files below a path.
 *
 * @throws CodedError `resourceExhausted` past a limit of the whole checkout.
 */
export async function readDefinitions(
  checkout: Checkout,
  path: string,
  signal: AbortSignal,
): Promise<Contents> {
  let files: string[];
  try {
    files = checkout.list(path).filter((file) => /\.ya?ml$/i.test(file));
  } catch (error) {
    if (codeOf(error) !== "notFound" && codeOf(error) !== "invalidArgument") throw error;
    return { reason: GitSourceReason.GitCommitInvalid(`the path ${formatError(error)}`) };
  }
  const definitions = new Map<string, Definition>();
  const errors: FileError[] = [];
  let bytes = 0;
  for (const file of files) {
    await longLoops.pause();
    signal.throwIfAborted();
    const found = await readFile(checkout, file).catch((error) => {
      errors.push(...errorsOf(file, error));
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
    return { errors, reason: GitSourceReason.GitCommitInvalid(`the commit has ${count}`) };
  }
  if (definitions.size > 0) {
    return { definitions: [...definitions.values()], files: new Set(files) };
  }
  const detail = `"${path || "."}" has no cluster template or resource`;
  return { reason: GitSourceReason.GitCommitInvalid(detail) };
}

function errorsOf(file: string, error: unknown): readonly FileError[] {
  if (!(error instanceof CodedError)) throw error;
  const faults = faultsOf(error);
  if (faults.length > 0) return faults;
  const [line, problem] = [detailOf(error, "line"), error.details.problem ?? error.details.reason];
  const message = typeof problem === "string" ? problem : formatError(error.cause ?? error);
  return [{ file, line: typeof line === "number" ? line : 0, message }];
}

function fieldOf(node: YamlNode | undefined, name: string): YamlNode | undefined {
  return node?.kind === "map" ? node.entries.find(({ key }) => key === name)?.value : undefined;
}

async function readFile(checkout: Checkout, file: string): Promise<Definition[]> {
  const read = (path: string) => decodeText(checkout.read(path), path, { keepsUtf8Bom: true });
  const text = read(file);
  if (isTemplate(text)) {
    const directory = file.replace(/[^/]*$/, "");
    const readFile = (path: string) => read(path.startsWith("/") ? path : directory + path);
    const template = await loadTemplate({ file, text, readFile });
    const cluster = template.resources.find(({ metadata }) => metadata.type === Cluster.type);
    const line = cluster?.source.line ?? 1;
    return [{ type: Cluster.type, id: template.cluster, file, line, template }];
  }
  const yaml = parseYaml(text);
  const lines = yaml.roots.flatMap(({ node }) => node.kind === "seq" ? node.items : [node])
    .filter((node) => fieldOf(node, "apiVersion") === undefined)
    .filter((node) => ["type", "id"].some((key) => fieldOf(fieldOf(node, "metadata"), key)))
    .map(({ offset }) => yaml.position(offset).line);
  if (lines.length === 0) return [];
  return readDocuments(text, file).map((draft, index) => {
    const { type, id } = draft.metadata;
    const line = lines[index] ?? 0;
    if (RESOURCE_TYPES.includes(type)) return { type, id, file, line, draft };
    const message = "a git source applies only cluster templates, machine classes, the access " +
      `policy, notification targets, silences and staged upgrades, not ${type}`;
    throw new CodedError("invalidArgument", message, { details: { line } });
  });
}
