// SPDX-License-Identifier: AGPL-3.0-or-later

/** Warns of extensions that the image factory does not offer. @module */

import { codeOf } from "../../../lib/base/errors.ts";
import { peekResource } from "../../../lib/cosi/typed.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { TalosExtensions } from "../../../resources/media/media.ts";
import { ExtensionsConfiguration } from "../../../resources/talos/extensions.ts";
import {
  findExtensions,
  findNearestExtension,
} from "../../../resources/talos/renamed_extensions.ts";
import { extensionNames } from "../../../resources/talos/upgrade_rules.ts";
import { changesToTypes, type Effect, type PreviewContext } from "./context.ts";

/** The time for the factory's answer, in ms. A later answer serves the next plan. */
const LOOKUP_MS = 3_000;

async function refresh({ fetchExtensions }: PreviewContext, talos: string): Promise<void> {
  const { promise, resolve } = Promise.withResolvers<void>();
  const timer = setTimeout(resolve, LOOKUP_MS);
  try {
    await Promise.race([fetchExtensions?.(talos), promise]);
  } catch (error) {
    if (codeOf(error) === undefined) throw error;
  } finally {
    clearTimeout(timer);
  }
}

/** The write is harmless, because no machine goes down before its image exists. */
export async function predictUnknownExtensions(context: PreviewContext): Promise<Effect[]> {
  const predicted: Effect[] = [];
  const asked = new Set<string>();
  for (const { ref } of changesToTypes(context, ExtensionsConfiguration)) {
    const list = peekResource(context.after, ExtensionsConfiguration, ref.id);
    if (list?.metadata.phase !== "running") continue;
    const cluster = peekResource(context.after, Cluster, list.metadata.labels[LABEL_CLUSTER] ?? "");
    if (cluster === undefined) continue;
    const talos = cluster.spec.talosVersion;
    if (!asked.has(talos)) await refresh(context, talos);
    asked.add(talos);
    const items = peekResource(context.before, TalosExtensions, talos)?.spec.items ?? [];
    const offered = items.map(({ name }) => name);
    for (const name of offered.length === 0 ? [] : extensionNames(list.spec.extensions)) {
      if (findExtensions(name, offered).length > 0) continue;
      const nearest = findNearestExtension(name, offered);
      predicted.push({
        ref,
        text: `The image factory has no extension "${name}" for Talos ${talos}, so the machines ` +
          `will wait for their image${nearest ? `; did you mean "${nearest}"?` : "."}`,
      });
    }
  }
  return predicted;
}
