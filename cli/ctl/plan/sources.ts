// SPDX-License-Identifier: AGPL-3.0-or-later

/** Tells the user of `diff` that a git source would do more with the same files. @module */

import { codeOf } from "../../../lib/base/errors.ts";
import { ctl } from "../../../lib/base/shell.ts";
import { oneLine } from "../../../lib/base/words.ts";
import type { ResourceDraft, State } from "../../../lib/cosi/state/state.ts";
import { findResource } from "../../../lib/cosi/typed.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { managerOf, sourceOfManager } from "../../../resources/git_sources/managed.ts";

interface Files {
  readonly state: State;
  readonly templates: readonly { readonly cluster: string }[];
  /** With the annotation of their source. */
  readonly drafts: readonly ResourceDraft[];
}

/** Names the plan of each source that manages something in the files. */
export async function pointToSources({ state, templates, drafts }: Files): Promise<void> {
  const clusters = await Promise.all(
    templates.map(({ cluster }) =>
      findResource(state, Cluster, cluster).catch((error) => {
        if (codeOf(error) !== "permissionDenied") throw error;
      })
    ),
  );
  const sources = [...clusters, ...drafts].flatMap((each) =>
    each && sourceOfManager(managerOf(each.metadata) ?? "") || []
  );
  for (const name of new Set(sources)) {
    const command = ctl("source", "plan", name, "--dir", ".");
    console.error(oneLine(`batuta: a merge also deletes what the files lack; see "${command}"`));
  }
}
