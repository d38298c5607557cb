// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta ctl patch create`, `edit` and `delete`. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import { ctl } from "../../../lib/base/shell.ts";
import type { Metadata } from "../../../lib/cosi/resource.ts";
import type { State } from "../../../lib/cosi/state/state.ts";
import { draftOf, findResource } from "../../../lib/cosi/typed.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import {
  ANNOTATION_SECRETS,
  LABEL_CLUSTER,
  LABEL_CLUSTER_MACHINE,
  LABEL_MACHINE,
  LABEL_MACHINE_SET,
} from "../../../resources/labels.ts";
import { readText } from "../../input_file.ts";
import { usageError } from "../../usage.ts";
import { getCluster } from "../cluster/list.ts";
import { findSet, listSets } from "../cluster/sets.ts";
import { withState } from "../connect.ts";
import { editText } from "../editor.ts";
import { resolveMachine } from "../machine/name.ts";
import { applyChange, deleteChange } from "../plan/change_set.ts";
import { creationOf, reviewAndApply, type ReviewOptions } from "../plan/review.ts";
import { getPatch, type PatchOptions, textOfPatch } from "./read.ts";
import { subjectsOf } from "../rollout/subjects.ts";
import { withSecretList } from "../../../resources/config/secret_list.ts";

type WriteOptions = PatchOptions & ReviewOptions & { readonly wait?: boolean };

interface CreateOptions extends WriteOptions {
  readonly file: string;
  readonly set?: string;
  readonly machine?: string;
  readonly weight: string;
}

/** Refuses the usual mistakes: an empty file, and a whole resource instead of the Talos patch. */
export function checkPatchText(text: string, source: string): string {
  if (text.trim() === "") {
    throw new CodedError("invalidArgument", `Cannot use ${source} as a patch: it is empty`);
  }
  if (/^metadata:/m.test(text) && /^spec:/m.test(text) && !/^apiVersion:/m.test(text)) {
    throw new CodedError(
      "invalidArgument",
      `Cannot use ${source} as a patch: it is a whole resource; pass only the Talos patch, or use "batuta ctl apply"`,
    );
  }
  return text;
}

function readPatch(path: string): string {
  return checkPatchText(readText(path), path === "-" ? "standard input" : `"${path}"`);
}

/** The labels that select the machines, and the name of their scope for the ID. */
async function resolveScope(
  state: State,
  options: CreateOptions,
): Promise<{ labels: Record<string, string>; target: string }> {
  const machine = options.machine === undefined
    ? undefined
    : await resolveMachine(state, options.machine);
  if (options.cluster === undefined && machine !== undefined) {
    return { labels: { [LABEL_MACHINE]: machine }, target: machine };
  }
  const cluster = await getCluster(state, options.cluster);
  const labels = { [LABEL_CLUSTER]: cluster };
  if (machine !== undefined) {
    return {
      labels: { ...labels, [LABEL_CLUSTER_MACHINE]: machine },
      target: `${cluster}-${machine}`,
    };
  }
  if (options.set === undefined) return { labels, target: cluster };
  const { id } = findSet(await listSets(state, cluster), cluster, options.set).metadata;
  return { labels: { ...labels, [LABEL_MACHINE_SET]: id }, target: id };
}

function report(
  { id, labels }: Pick<Metadata, "id" | "labels">,
  outcome: string,
  { wait }: WriteOptions,
): void {
  const cluster = labels[LABEL_CLUSTER];
  const next = cluster === undefined || wait
    ? ""
    : `; to follow the rollout, run "${ctl("rollout", "status", cluster)}"`;
  console.log(`config patch ${id} ${outcome}${next}`);
}

/** Creates a patch whose ID is its weight, its name and its scope. */
export async function runPatchCreate(word: string, options: CreateOptions): Promise<void> {
  const [name, weight] = [word.trim(), options.weight.trim()];
  if (name === "") throw usageError("the name of a patch must not be empty");
  if (!/^\d{1,3}$/.test(weight)) {
    throw usageError(`--weight must be from 0 to 999: got "${weight}"`);
  }
  if (options.cluster === undefined && options.machine === undefined) {
    throw usageError("pass --cluster, --machine or both, to select the machines to patch");
  }
  const data = readPatch(options.file);
  const annotations = withSecretList({ name }, "", data);
  if (options.cluster === undefined && ANNOTATION_SECRETS in annotations) {
    throw usageError(
      "a patch that refers to a secret needs --cluster, because a secret belongs to one cluster",
    );
  }
  await withState(options, async (state, channel) => {
    const { labels, target } = await resolveScope(state, options);
    // A template puts the name last, and its sync would delete a patch with such an ID as its own.
    const id = `${weight.padStart(3, "0")}-${name}-${target}`;
    if (await findResource(state, ConfigPatch, id) !== undefined) {
      throw new CodedError(
        "alreadyExists",
        `Cannot create config patch "${id}": it exists; to replace its content, run "${
          ctl("patch", "edit", id, "-f", options.file)
        }"`,
      );
    }
    const change = creationOf(ConfigPatch, id, { spec: { data }, labels, annotations });
    if (await reviewAndApply(channel, [change], { question: `Create patch ${id}?` }, options)) {
      report({ id, labels }, "created", options);
    }
  });
}

/** Replaces the content of a patch, from a file or in the editor. */
export async function runPatchEdit(
  word: string,
  options: WriteOptions & { readonly file?: string },
): Promise<void> {
  const fromFile = options.file === undefined ? undefined : readPatch(options.file);
  await withState(options, async (state, channel) => {
    const patch = await getPatch(state, word, options);
    const write = async (metadata: Metadata, data: string): Promise<void> => {
      const annotations = withSecretList(metadata.annotations, textOfPatch(patch), data);
      const change = applyChange(draftOf(ConfigPatch, metadata, { spec: { data }, annotations }));
      const question = `Change patch ${metadata.id}?`;
      if (await reviewAndApply(channel, [change], { question }, options)) {
        report(metadata, "updated", options);
      }
    };
    if (fromFile !== undefined) return await write(patch.metadata, fromFile);
    const before = textOfPatch(patch);
    await editText(before, async (after) => {
      if (after === before) return console.log("Nothing to change");
      const current = await state.get(patch.metadata);
      if (textOfPatch(current) !== before) {
        throw new CodedError("conflict", "another user changed the patch while you edited it");
      }
      await write(current.metadata, checkPatchText(after, "the edited file"));
    });
  });
}

/** Deletes a patch. */
export async function runPatchDelete(word: string, options: WriteOptions): Promise<void> {
  await withState(options, async (state, channel) => {
    const { metadata } = await getPatch(state, word, options);
    subjectsOf(state).addLabels(metadata.labels);
    const confirmation = { question: `Delete patch ${metadata.id}?`, alwaysAsks: true };
    if (await reviewAndApply(channel, [deleteChange(metadata)], confirmation, options)) {
      report(metadata, "deleted", options);
    }
  });
}
