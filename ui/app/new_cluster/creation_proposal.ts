// SPDX-License-Identifier: AGPL-3.0-or-later

/** Creates a cluster from a template, with the same resources as `ctl template sync`. @module */

import { refOf, type ResourceType } from "../../../lib/cosi/resource.ts";
import { ChangeSetService } from "../../../proto/gen/batuta/change_set_pb.ts";
import type { Problem } from "../../../proto/gen/batuta/preview_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { MachineSet } from "../../../resources/cluster/machine_set.ts";
import { LABEL_CLUSTER, LABEL_MACHINE_SET } from "../../../resources/labels.ts";
import { TalosExtensions } from "../../../resources/media/media.ts";
import { planSync } from "../../../resources/templates/change_set.ts";
import type { TemplateChange } from "../../../resources/templates/template_change.ts";
import {
  type Existing,
  keyOf,
  readExisting,
  typeOf,
} from "../../../resources/templates/existing.ts";
import { faultsOf } from "../../../resources/templates/faults.ts";
import { loadTemplate } from "../../../resources/templates/load.ts";
import { writeTemplate } from "../../../resources/templates/write.ts";
import { type Api, decode } from "../../core/connection/api.ts";
import { applying } from "../../core/preview/documents.ts";
import { changesOf } from "../../core/preview/preview_result.ts";
import type { Plan, Proposal } from "../../core/preview/proposal.ts";
import type { Write } from "../../core/preview/steps.ts";
import { ctl } from "../../core/text/safe.ts";
import { NO_CONTROL_PLANE } from "../cluster/set_draft.ts";
import { resourceReader } from "../templates/resource_reader.ts";
import {
  type ClusterDraft,
  documentsOf,
  extensionsOf,
  membersOf,
  sizeOf,
  type Versions,
} from "./cluster_draft.ts";

function writeOf({ verb, resource }: TemplateChange, existing: Existing): Write {
  const [type, before] = [typeOf(resource.metadata), existing.get(keyOf(resource.metadata))];
  return {
    type,
    id: resource.metadata.id,
    ...before && { before: { metadata: before.metadata, spec: before.spec } },
    ...verb !== "delete" && { after: decode(type, resource) },
  };
}

function picksFromClass({ type, after }: Write): boolean {
  return type === MachineSet && after !== undefined && "machineAllocation" in after.spec;
}

/** Leaves out the refusals that only follow from a refused cluster or machine set. */
function causesOf(problems: readonly Problem[], steps: readonly Write[]): string[] {
  const refused = problems.flatMap(({ change }) => steps[change] ?? []);
  const isRefused = (type: ResourceType, id: string | undefined) =>
    refused.some((step) => step.type === type && step.id === id);
  return problems.filter(({ change }) => {
    const labels = steps[change]?.after?.metadata.labels ?? {};
    return !isRefused(Cluster, labels[LABEL_CLUSTER]) &&
      !isRefused(MachineSet, labels[LABEL_MACHINE_SET]);
  }).map(({ text }) => text);
}

/**
 * A sync writes patches, extensions and install disks before any machine set, so a machine's first
 * configuration has them all. Sets with a class go last, so that they pick no listed machine.
 */
async function planWrites(
  api: Api,
  text: string,
): Promise<Pick<Plan, "steps" | "problems" | "risks">> {
  const template = await loadTemplate({ file: "template", text });
  const existing = await readExisting(resourceReader(api), template);
  if (existing.has(keyOf(refOf(Cluster, template.cluster)))) {
    return { steps: [], problems: [`Cluster "${template.cluster}" exists; choose another name.`] };
  }
  const { changes, waitsFor } = planSync(template, existing);
  const steps = changes.map((change) => writeOf(change, existing))
    .sort((a, b) => Number(picksFromClass(a)) - Number(picksFromClass(b)));
  // Unlike a preview, a plan generates the configuration of machines that are not members yet.
  const { preview } = await api.client(ChangeSetService).plan({ changes: changesOf(steps) });
  const problems = [
    ...waitsFor.map((ref) =>
      `${
        typeOf(ref).display.displayType
      } "${ref.id}" is still being deleted; try again when it is gone.`
    ),
    ...causesOf(preview?.problems ?? [], steps),
  ];
  return { steps: problems.length > 0 ? [] : steps, problems, risks: preview?.risks };
}

/** The server accepts any name, and the installation then waits for an image that never comes. */
async function checkExtensions(api: Api, draft: ClusterDraft, talos: string): Promise<string[]> {
  const names = extensionsOf(draft) ?? [];
  if (names.length === 0) return [];
  // The creation does not need the list, so an unreachable factory does not stop it.
  const offered = await api.find(TalosExtensions, talos).catch(() => undefined);
  const known = offered?.spec.items.flatMap(({ name }) => [name, name.replace(/.*\//, "")]) ?? [];
  return names.filter((name) => known.length > 0 && !known.includes(name)).map((name) =>
    `The image factory does not list the extension "${name}" for Talos ${talos}. Machines cannot be installed with an unknown extension.`
  );
}

function notesOf(draft: ClusterDraft, name: string): string[] {
  const { network, cluster } = draft;
  return [
    sizeOf(draft, "Workers") === 0 && !network.schedulesOnControlPlanes &&
    "Without workers, your pods run only if scheduling on control planes is allowed.",
    network.hasOwnCni && "The nodes become ready when your CNI is installed.",
    cluster.features?.diskEncryption &&
    `Store the recovery key of the disks away from the server: ${
      ctl("disk", "recovery-key", name)
    }`,
  ].filter((note) => typeof note === "string");
}

/** The proposal that creates the cluster of the form. */
export function clusterCreation(draft: ClusterDraft, versions: Versions): Proposal {
  const name = draft.cluster.name?.trim() ?? "";
  const text = writeTemplate(documentsOf(draft, versions));
  return {
    title: `Create cluster ${name}`,
    verb: "Create",
    plan: async (api) => {
      const { steps, problems = [], risks } = await planWrites(api, text).catch((error) => {
        if (faultsOf(error).length === 0) throw error;
        return { steps: [], risks: [], problems: faultsOf(error).map(({ message }) => message) };
      });
      return {
        steps,
        risks,
        problems: [...problems, ...sizeOf(draft, "ControlPlane") === 0 ? [NO_CONTROL_PLANE] : []],
        notes: [...await checkExtensions(api, draft, versions.talos), ...notesOf(draft, name)],
        // For a cluster that exists, the command would replace its definition.
        command: steps.length === 0 ? "" : applying(text),
        name,
        count: membersOf(draft).size,
        follow: [refOf(Cluster, name)],
      };
    },
  };
}
