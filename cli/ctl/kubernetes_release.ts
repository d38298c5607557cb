// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta ctl kubernetes-release`: offers a Kubernetes version, or stops offering one. @module */

import type { CommandUnknownOpts } from "@commander-js/extra-typings";
import type { ConnectOptions } from "./connect.ts";
import { commandGroup, serverCommand } from "./options.ts";

const TIMEOUT_MS = 60_000;

const HOW_TO_LIST = '"batuta ctl get kubernetesversions" lists the offered versions.';

/** The command `kubernetes-release`. */
export function kubernetesReleaseCommand(): CommandUnknownOpts {
  return commandGroup(
    "kubernetes-release",
    "choose the Kubernetes versions that clusters may use",
    [
      serverCommand("offer", "offer a version with every Talos version that supports it")
        .argument("<version>", "Kubernetes version, such as 1.34.3")
        .action((version, options) => runRelease(version, false, options)),
      serverCommand("withdraw", "stop offering a version; clusters that run it are not changed")
        .argument("<version>", "Kubernetes version, such as 1.34.3")
        .action((version, options) => runRelease(version, true, options)),
    ],
  ).addHelpText("after", `\n${HOW_TO_LIST}`).showHelpAfterError(HOW_TO_LIST);
}

async function runRelease(word: string, withdrawn: boolean, options: ConnectOptions) {
  const { withState } = await import("./connect.ts");
  const { waitFor } = await import("./wait.ts");
  const { findResource, putResource } = await import("../../lib/cosi/typed.ts");
  const { KubernetesRelease } = await import("../../resources/kubernetes/kubernetes_release.ts");
  const { KubernetesVersion } = await import("../../resources/kubernetes/upgrade.ts");
  const id = word.trim().replace(/^v/i, "");
  await withState(options, async (state) => {
    const wasOffered = await findResource(state, KubernetesVersion, id) !== undefined;
    await putResource(state, KubernetesRelease, { id, spec: { withdrawn } });
    await waitFor(state, {
      untilMs: Date.now() + TIMEOUT_MS,
      timeout: "The change is stored, but not in effect yet",
      isReached: async (state) => !await findResource(state, KubernetesVersion, id) === withdrawn,
    });
    const note = withdrawn && !wasOffered ? "; the server did not offer it before either" : "";
    console.log(`Kubernetes ${id} is ${withdrawn ? "withdrawn" : "offered"}${note}`);
  });
}
