// SPDX-License-Identifier: AGPL-3.0-or-later

/** The lab's example cluster. @module */

import example from "../../docs/examples/cluster.yaml" with { type: "text" };
import { existsSync } from "node:fs";
import { join } from "node:path";
import type { State } from "../../lib/cosi/state/state.ts";
import { findResource } from "../../lib/cosi/typed.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { readDocuments } from "../../resources/text/document.ts";
import { applyDraft } from "../ctl/resource/apply.ts";
import { DEFAULT_TALOS, KUBERNETES_VERSIONS } from "./config.ts";

/** The name of the example cluster. */
export const CLUSTER = "lab";

/** Creates the example cluster once in the life of a state. Returns whether it exists. */
export async function createExample(
  state: State,
  directory: string,
  talos: string,
  kubernetes: string = KUBERNETES_VERSIONS[0],
): Promise<boolean> {
  const marker = join(directory, "example-created");
  const stored = await findResource(state, Cluster, CLUSTER);
  if (stored === undefined && existsSync(marker)) return false;
  const text = example.replace(DEFAULT_TALOS, talos).replace(KUBERNETES_VERSIONS[0], kubernetes);
  for (const draft of stored ? [] : readDocuments(text, "docs/examples/cluster.yaml")) {
    await applyDraft(state, draft);
  }
  await Deno.writeTextFile(marker, "");
  return stored?.metadata.phase !== "tearingDown";
}
