// SPDX-License-Identifier: AGPL-3.0-or-later

/** Turns the text of a cluster template into validated resources. @module */

import { isSops } from "../../lib/lang/sops/detect.ts";
import { readContents, type TemplateFiles } from "./content.ts";
import { faultError, type Location } from "./faults.ts";
import { type ParsedTemplate, parseTemplate } from "./parse.ts";
import { type RenderedResource, renderResources } from "./render.ts";
import { validateTemplate } from "./validate.ts";

/** The text of a template, and access to the files that it names. */
export interface TemplateSource extends TemplateFiles {
  /** The path that errors show. */
  readonly file: string;
  readonly text: string;
}

/** The resources of a template. */
export interface RenderedTemplate {
  readonly cluster: string;
  readonly resources: readonly RenderedResource[];
  /** The values that were decrypted from SOPS files, by the names of their secrets. */
  readonly secrets: ReadonlyMap<string, { readonly value: string; readonly source: Location }>;
}

function clusterOf({ documents }: ParsedTemplate): string {
  return documents.find(({ kind }) => kind === "Cluster")?.name ?? "";
}

/**
 * Parses, validates and renders a template.
 *
 * @throws CodedError `invalidArgument` that lists all faults; `faultsOf()` returns them.
 */
export async function loadTemplate(source: TemplateSource): Promise<RenderedTemplate> {
  if (isSops(source.text)) {
    const message =
      "SOPS has encrypted the template itself; move its secrets into encrypted files, and name those with file or valuesFile";
    throw faultError([{ file: source.file, line: 1, message }]);
  }
  const template = parseTemplate(source.file, source.text);
  validateTemplate(template);
  const contents = await readContents(template, source);
  const resources = renderResources(template, contents);
  template.faults.check();
  const secrets = new Map(
    [...contents.values()].flatMap(({ secrets = [], locate }) =>
      [...secrets].map(([name, value]) => [name, { value, source: locate() }] as const)
    ),
  );
  return { cluster: clusterOf(template), resources, secrets };
}

/**
 * Returns the name of a template's cluster, without reading the files that the template names.
 *
 * @throws CodedError `invalidArgument` that lists all faults.
 */
export function readClusterName({ file, text }: TemplateSource): string {
  const template = parseTemplate(file, text);
  validateTemplate(template);
  template.faults.check();
  return clusterOf(template);
}
