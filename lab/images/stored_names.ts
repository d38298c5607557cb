// SPDX-License-Identifier: AGPL-3.0-or-later

/** The names under which Talos stores a pulled image. @module */

import { formatReference, parseReference } from "../../adapters/registry/reference.ts";
import { digestOf } from "./workload_images.ts";

/** Both names have the registry's host. A reference with a digest loses its tag. */
export function storedNamesOf(image: string): { normalized: string; pinned: string } {
  const reference = parseReference(image);
  const digest = reference.digest ?? digestOf(image);
  const pinned = formatReference({ ...reference, tag: undefined, digest });
  return { normalized: reference.digest ? pinned : formatReference(reference), pinned };
}
