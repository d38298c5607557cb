// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta ctl template validate` and `render`, which need no server. @module */

import { fromBinary } from "@bufbuild/protobuf";
import { KubernetesManifestGroup } from "../../../resources/kubernetes/manifests.ts";
import { yamlDocument } from "../../../resources/text/print.ts";
import { encodeYamlSpec } from "../../../resources/yaml_spec.ts";
import { typeOf } from "../../../resources/templates/existing.ts";
import { NAME_ANNOTATION } from "../../../resources/templates/ids.ts";
import type { RenderedResource } from "../../../resources/templates/render.ts";
import { writeOutput } from "../../output_write.ts";
import { usageError } from "../../usage.ts";
import { findTemplates, loadTemplates, type TemplateOptions } from "./files.ts";
import { documentOf } from "../resource/output.ts";
import { parseValues } from "../../../lib/lang/yaml/value.ts";
import { formatData, print } from "../output/print.ts";
import { isData, type OutputOptions } from "../output/formats.ts";

/** Checks templates and the files that they name. */
export async function runValidate(options: TemplateOptions & OutputOptions): Promise<void> {
  const { templates } = await loadTemplates(findTemplates(options), options);
  const rows = templates.map(({ cluster, resources }) => ({
    cluster,
    resources: resources.length,
  }));
  print(
    options.output,
    rows,
    () => rows.map(({ cluster }) => `the template of cluster ${cluster} is valid\n`).join(""),
  );
}

function withYaml({ metadata, protoSpec }: RenderedResource) {
  const { schema } = typeOf(metadata);
  const yamlSpec = encodeYamlSpec(schema, fromBinary(schema, protoSpec));
  return { metadata, yamlSpec };
}

function manifestsNamed(resources: readonly RenderedResource[], name: string): string {
  const groups = resources.filter(({ metadata }) => metadata.type === KubernetesManifestGroup.type);
  const names = groups.map(({ metadata }) => metadata.annotations[NAME_ANNOTATION]);
  const [group, another] = groups.filter((_, index) => names[index] === name);
  if (another !== undefined) throw usageError(`several templates have a manifest named "${name}"`);
  if (group === undefined) {
    throw usageError(
      `no manifest is named "${name}"; the names are: ${names.join(", ") || "none"}`,
    );
  }
  return fromBinary(KubernetesManifestGroup.schema, group.protoSpec).data;
}

/** Prints the resources of templates, or the Kubernetes objects of one manifest. */
export async function runRender(
  options: TemplateOptions & OutputOptions & { readonly manifest?: string },
): Promise<void> {
  const { templates } = await loadTemplates(findTemplates(options), options);
  const resources = templates.flatMap(({ resources }) => resources);
  // The text is YAML already, in the form that other commands read.
  const format = options.output === "yaml" ? "text" : options.output;
  if (options.manifest === undefined) {
    const printed = resources.map(withYaml);
    return writeOutput(
      isData(format)
        ? formatData(format, printed.map(documentOf))
        : printed.map(yamlDocument).join("---\n"),
    );
  }
  const text = manifestsNamed(resources, options.manifest);
  writeOutput(isData(format) ? formatData(format, parseValues(text)) : text);
}
