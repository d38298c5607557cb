// SPDX-License-Identifier: AGPL-3.0-or-later

import { strictEqual } from "node:assert/strict";
import { newMetadata } from "../../../lib/cosi/typed.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ANNOTATION_CLUSTER_LOCKED as LOCKED } from "../../../resources/labels.ts";
import type { DocumentDraft } from "../../../resources/text/document.ts";
import { annotationsWithLock } from "./apply_lock.ts";

Deno.test("a file keeps the author of a lock, unless it has a value of its own", () => {
  const lockedWith = (value: string) => ({
    ...newMetadata(Cluster, "c"),
    annotations: { [LOCKED]: value },
  });
  const valueAfter = (value: string): string | undefined => {
    const draft: Partial<DocumentDraft> = { metadata: lockedWith(value) };
    return annotationsWithLock(draft as DocumentDraft, lockedWith("locked by ann: audit"))[LOCKED];
  };
  strictEqual(valueAfter(""), "locked by ann: audit");
  strictEqual(valueAfter("locked: sale"), "locked: sale");
});
