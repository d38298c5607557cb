// SPDX-License-Identifier: AGPL-3.0-or-later

/** Loads a cluster template into the "Create cluster" form. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import { SETTINGS } from "../../../resources/cluster/settings.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { hasGeneratedId } from "../../../resources/templates/ids.ts";
import { loadTemplate } from "../../../resources/templates/load.ts";
import {
  isSet,
  nameOfItem,
  type PatchItem,
  type TemplateDocument,
} from "../../../resources/templates/model.ts";
import { parseTemplate } from "../../../resources/templates/parse.ts";
import { writeTemplate } from "../../../resources/templates/write.ts";
import { type ClusterDraft, EMPTY_DRAFT, listedMachinesOf, titleOfSet } from "./cluster_draft.ts";
import { networkPatchesOf, networkSettingsOf } from "./network_patches.ts";

/** The texts of the files that the user has chosen, by file name. A browser reveals no paths. */
export type ChosenFiles = ReadonlyMap<string, string>;

const FILE = "template";

function fileReader(files: ChosenFiles): (path: string) => string {
  const paths = new Map<string, string>();
  return (written) => {
    const path = written.replace(/^\.\//, "");
    const name = path.replace(/.*[/\\]/, "");
    const [text, other = path] = [files.get(name), paths.get(name)];
    if (other !== path) {
      const problem = `"${other}" and "${path}" have the same file name`;
      throw new CodedError("invalidArgument", `${problem}; rename one of the files`);
    }
    paths.set(name, path);
    if (text !== undefined) return text;
    throw new CodedError("notFound", `the template needs the file "${path}"; choose that file too`);
  };
}

/** Moves the content of files into the documents. The names, and with them the IDs, stay. */
function inlined(document: TemplateDocument, read: (path: string) => string): TemplateDocument {
  const inline = <T extends PatchItem>({ file, ...item }: T) =>
    file ? { ...item, name: nameOfItem({ ...item, file }), inline: read(file) } : item;
  const patches = document.patches?.map(inline);
  if (document.kind !== "Cluster") return { ...document, patches };
  const { manifests, healthchecks } = document.kubernetes ?? {};
  const kubernetes = {
    ...document.kubernetes,
    manifests: manifests?.map(inline),
    healthchecks: healthchecks?.map(({ file, ...item }) =>
      file ? { ...item, job: read(file) } : item
    ),
  };
  return { ...document, patches, kubernetes };
}

/**
 * An export pins the ID of every patch. Drops the IDs that the template would give anyway, because
 * they contain the cluster's name, and would collide if the form creates a copy of the cluster.
 */
async function withoutDefaultIds(
  documents: readonly TemplateDocument[],
): Promise<TemplateDocument[]> {
  const unpinned = (isDropped: (id: string) => boolean) =>
    documents.map((document) => ({
      ...document,
      patches: document.patches?.map(({ idOverride, ...item }) =>
        !idOverride || item.name && isDropped(idOverride) ? item : { ...item, idOverride }
      ),
    }));
  const patchesOf = async (all: readonly TemplateDocument[]) =>
    (await loadTemplate({ file: FILE, text: writeTemplate(all) })).resources
      .map(({ metadata }) => metadata).filter(({ type }) => type === ConfigPatch.type);
  const pinned = await patchesOf(documents);
  const generated = new Set(pinned.filter(hasGeneratedId).map(({ id }) => id));
  const candidate = unpinned((id) => generated.has(id));
  const ids = await patchesOf(candidate).then((all) => all.map(({ id }) => id), () => []);
  const same = new Set(ids.filter((id, at) => id === pinned[at]?.id));
  return unpinned((id) => same.has(id));
}

/**
 * Validates a template and converts it to the form's state.
 *
 * @param minorOf Returns the minor version of the Talos release behind a version.
 * @throws CodedError `invalidArgument` with the faults of the template.
 */
export async function importTemplate(
  text: string,
  files: ChosenFiles,
  minorOf: (version: string) => number,
): Promise<ClusterDraft> {
  const readFile = fileReader(files);
  await loadTemplate({ file: FILE, text, readFile });
  const documents = await withoutDefaultIds(
    parseTemplate(FILE, text).documents.map((document) => inlined(document, readFile)),
  );
  const cluster = documents.find((each) => each.kind === "Cluster") ?? EMPTY_DRAFT.cluster;
  const sets = documents.filter(isSet);
  const controlPlane = sets.find(({ kind }) => kind === "ControlPlane")?.patches ?? [];
  const minor = minorOf(cluster.talos?.version?.replace(/^v/, "") ?? "");
  const network = networkSettingsOf({ cluster: cluster.patches ?? [], controlPlane }, minor);
  const built = networkPatchesOf(network, minor);
  const hasWorkers = sets.some(({ kind }) => kind === "Workers");
  return {
    cluster: { ...cluster, patches: cluster.patches?.slice(built.cluster.length) },
    sets: [
      ...sets.map((set) =>
        set.kind === "Workers"
          ? set
          : { ...set, patches: controlPlane.slice(built.controlPlane.length) }
      ),
      ...hasWorkers ? [] : EMPTY_DRAFT.sets.filter(({ isOptional }) => isOptional),
    ],
    machines: documents.filter((each) => each.kind === "Machine"),
    network,
    typed: {},
  };
}

/** The fields for which the form has a control. */
const EDITABLE = {
  Cluster: [
    ...["name", "labels", "patches", "systemExtensions", "talos.version", "kubernetes.version"],
    ...["kubernetes.manifests", "features.diskEncryption", "features.backupConfiguration"],
    `annotations.${SETTINGS.endpoint.key}`,
  ],
  ControlPlane: ["machines", "machineClass", "patches"],
  Workers: ["name", "machines", "machineClass", "patches", "isOptional"],
  Machine: ["name", "patches", "install.disk", "install.diskSelector"],
};

const GROUPS = ["talos", "kubernetes", "features", "annotations", "install"];

/** Lists the fields that are kept although the form does not show them, one line per document. */
export function hiddenFieldsOf(
  draft: ClusterDraft,
  nameOf: (machine: string) => string,
): string[] {
  const given = (part: object) => Object.entries(part).filter(([, value]) => value !== undefined);
  return [draft.cluster, ...draft.sets, ...listedMachinesOf(draft)].flatMap((document) => {
    const { kind, ...fields } = document;
    const hidden = given(fields)
      .flatMap(([key, value]) =>
        GROUPS.includes(key) ? given(value).map(([inner]) => `${key}.${inner}`) : key
      ).filter((path) => !EDITABLE[kind].includes(path));
    const title = isSet(document)
      ? titleOfSet(document)
      : kind === "Machine"
      ? `Machine ${nameOf(document.name ?? "")}`
      : kind;
    return hidden.length === 0 ? [] : [`${title}: ${hidden.join(", ")}`];
  });
}
