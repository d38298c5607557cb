// SPDX-License-Identifier: AGPL-3.0-or-later

/** Warns of a Talos version that this release of the server was not tested with. @module */

import { peekResource } from "../../../lib/cosi/typed.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { talosOf } from "../../../resources/talos/compatibility.ts";
import { isUnknownTalos } from "../../../resources/talos/minors.ts";
import { OfferedTalosVersion } from "../../../resources/talos/talos_version.ts";
import { describeNewerRelease } from "../../seed/version_notices.ts";
import { changesToTypes, type Effect, type PreviewContext } from "./context.ts";

/** One warning for each cluster that is created with such a version, or upgraded to one. */
export function predictUntestedTalos(context: PreviewContext): Effect[] {
  const { before, after } = context;
  return changesToTypes(context, Cluster).flatMap(({ ref }) => {
    const [from, to = ""] = [before, after]
      .map((state) => peekResource(state, Cluster, ref.id)?.spec.talosVersion);
    const offer = from === to ? undefined : peekResource(after, OfferedTalosVersion, to);
    if (offer === undefined || !isUnknownTalos(talosOf(offer))) return [];
    const advice = "Read its release notes, and try it on a test cluster first.";
    return { ref, text: `${describeNewerRelease(talosOf(offer))}. ${advice}` };
  });
}
