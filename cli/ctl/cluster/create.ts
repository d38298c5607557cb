// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta ctl cluster create`: builds a cluster template from its options, and syncs or prints it. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import { sh } from "../../../lib/base/shell.ts";
import type { State } from "../../../lib/cosi/state/state.ts";
import { findResource } from "../../../lib/cosi/typed.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { changeMessageOf } from "../../../resources/templates/change_messages.ts";
import { planSync } from "../../../resources/templates/change_set.ts";
import { readExisting } from "../../../resources/templates/existing.ts";
import { faultsOf } from "../../../resources/templates/faults.ts";
import { loadTemplate } from "../../../resources/templates/load.ts";
import { writeTemplate } from "../../../resources/templates/write.ts";
import { writeOutput } from "../../output_write.ts";
import { withState } from "../connect.ts";
import { readHostNames } from "../machine/name.ts";
import { reviewAndApply, type ReviewOptions } from "../plan/review.ts";
import { readTimeout } from "../usage.ts";
import {
  buildTemplate,
  lacksRoomForPods,
  readClusterRequest,
  type TemplateOptions,
} from "./create_template.ts";
import { followProgress } from "./progress.ts";
import type { WaitOptions } from "../wait_options.ts";

interface CreateOptions extends TemplateOptions, ReviewOptions, WaitOptions {
  readonly output?: "template";
}

/** The user has not seen the template, so its line numbers would mean nothing. */
function withoutLines(name: string, error: unknown): never {
  const messages = faultsOf(error).map(({ message }) => message);
  if (messages.length === 0) throw error;
  throw new CodedError(
    "invalidArgument",
    `Cannot create cluster "${name}": ${messages.join("; ")}`,
  );
}

function alreadyExists(name: string): CodedError {
  return new CodedError(
    "alreadyExists",
    `Cannot create cluster "${name}": it exists; to change its machines, run "${sh`batuta ctl cluster scale ${name}`}"`,
  );
}

/** The changes that create the cluster. None of them replaces a resource of an existing cluster. */
async function changesOf(state: State, name: string, text: string) {
  const template = await loadTemplate({ file: "template", text });
  const { changes, waitsFor } = planSync(template, await readExisting(state, template));
  const [blocker] = waitsFor;
  if (blocker !== undefined) {
    throw new CodedError(
      "failedPrecondition",
      `Cannot create cluster "${name}": ${blocker.type}/${blocker.id} is still being deleted; try again when it is gone`,
    );
  }
  const isNew = changes.some(({ verb, resource }) =>
    verb === "create" && resource.metadata.type === Cluster.type
  );
  if (!isNew) throw alreadyExists(name);
  return changes.map(changeMessageOf);
}

/** Prints the template, with the hostname of each machine as a comment. */
async function printTemplate(state: State, name: string, text: string): Promise<void> {
  await loadTemplate({ file: "template", text }).catch((error) => withoutLines(name, error));
  const names = await readHostNames(state);
  // Only the list of machines is indented this little; the text of a patch is deeper.
  writeOutput(
    text.replace(
      /^ {0,2}- "?([\da-f-]{36})"?$/gm,
      (line, id) => names.inText(id) === id ? line : `${line} # ${names.inText(id)}`,
    ),
  );
}

/** Creates a cluster in one checked write, and follows it until it is ready. */
export async function runClusterCreate(word: string, options: CreateOptions): Promise<void> {
  const name = word.trim();
  const timeoutMs = readTimeout(options.timeout);
  const request = readClusterRequest(options);
  await withState(options, async (state, channel) => {
    if (!options.output && await findResource(state, Cluster, name)) throw alreadyExists(name);
    const documents = await buildTemplate({ state, channel }, name, request);
    const text = writeTemplate(documents);
    if (options.output) return await printTemplate(state, name, text);
    const changes = await changesOf(state, name, text).catch((error) => withoutLines(name, error));
    const { talos, kubernetes } = documents.find((each) => each.kind === "Cluster") ?? {};
    console.log(
      `Cluster ${name} with Talos ${talos?.version} and Kubernetes ${kubernetes?.version}`,
    );
    if (lacksRoomForPods(request)) {
      console.error(
        "batuta: without workers, pods run only if a patch sets cluster.allowSchedulingOnControlPlanes",
      );
    }
    if (!await reviewAndApply(channel, changes, { question: `Create cluster ${name}?` }, options)) {
      return;
    }
    if (!options.wait) {
      return console.log(
        `cluster ${name} is created; to follow it, run "${sh`batuta ctl cluster status ${name}`}"`,
      );
    }
    await followProgress({ state, channel }, name, { state: "ready" }, timeoutMs);
    console.log(
      `cluster ${name} is ready; to use it, run:\n  ${sh`batuta ctl kubeconfig ${name}`}\n  kubectl get nodes`,
    );
  });
}
