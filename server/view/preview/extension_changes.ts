// SPDX-License-Identifier: AGPL-3.0-or-later

/** Names the extensions that machines lose or gain. @module */

import { REQUESTED_EXTENSIONS } from "../../../controllers/config/image/image_settings.ts";
import { RUNNING_IMAGE } from "../../../controllers/config/image/running_image.ts";
import { refOf } from "../../../lib/cosi/resource.ts";
import { Weight } from "../../../proto/gen/batuta/preview_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { findExtensions } from "../../../resources/talos/renamed_extensions.ts";
import {
  counted,
  type Effect,
  type Member,
  memberIn,
  type PreviewContext,
  readerOf,
} from "./context.ts";

type Names = readonly string[];

/** One effect for each group of members that lose or gain the same extensions. */
export async function predictExtensionChanges(
  context: PreviewContext,
  cluster: string,
  members: readonly Member[],
): Promise<Effect[]> {
  const { before, after } = context;
  const changes: { readonly id: string; readonly words: string }[] = [];
  for (const member of members) {
    await context.pause();
    const [from, to] = await Promise.all(
      [before, after].map((state) =>
        REQUESTED_EXTENSIONS.read(memberIn(state, member), readerOf(state))
      ),
    );
    if (from === undefined && to === undefined) continue;
    const present = from ?? (await RUNNING_IMAGE.read(member, readerOf(before)))?.extensions ?? [];
    const words = describeExtensionChange(present, to);
    if (words !== "") changes.push({ id: member.metadata.id, words });
  }
  return [...Map.groupBy(changes, ({ words }) => words)].map(([words, group]) => ({
    ref: refOf(Cluster, cluster),
    machines: group.map(({ id }) => id),
    weight: Weight.NOTHING,
    text: `Changes the extensions of ${counted(group)}: ${words}.`,
  }));
}

/** Empty if nothing changes. Without a `wanted` list, a machine returns to its original image's. */
export function describeExtensionChange(present: Names, wanted: Names | undefined): string {
  if (wanted === undefined) {
    const lost = present.length === 0 ? "" : `removes ${present.join(", ")} and `;
    return `${lost}restores those of the original image`;
  }
  return Object.entries({ removes: without(present, wanted), adds: without(wanted, present) })
    .filter(([, names]) => names.length > 0)
    .map(([verb, names]) => `${verb} ${names.join(", ")}`).join(" and ");
}

/** Either list may have a name without its vendor, or a former name. */
function without(names: Names, others: Names): Names {
  return names.filter((name) =>
    findExtensions(name, others).length === 0 &&
    others.every((other) => findExtensions(other, [name]).length === 0)
  );
}
