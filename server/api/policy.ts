// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The checks for each request to the state service: first authorization, then validation of the
 * written content. Validation errors may mention other resources, so an unauthorized caller never
 * sees them.
 *
 * @module
 */

import { createOlderVersion } from "./older_omnictl.ts";
import { withPauseAuthors } from "./pause_author.ts";
import { isRead } from "../../access/permissions/resource_permissions.ts";
import type { AccessPolicy } from "../../lib/cosi/remote/access_policy.ts";
import { refOf, type ResourceType } from "../../lib/cosi/resource.ts";
import type { ResourceDraft } from "../../lib/cosi/state/state.ts";
import type { StateView } from "../../lib/cosi/typed.ts";
import { Controller } from "../../resources/system/meta.ts";
import type { Decompressor } from "./compression/dictionary.ts";
import { createChangeRecords } from "./change_records.ts";
import { checkImportedSecrets, withImportDefaults } from "./adoption.ts";
import { withLockGuard } from "./cluster_lock.ts";
import { createPreparation } from "./compressed_fields.ts";
import { createContentChecks } from "./content_checks.ts";
import type { Authorizer } from "./authorizer.ts";
import { createCallerPermissions } from "./caller_permissions.ts";
import { withOutOfServiceAuthor } from "./out_of_service.ts";
import { prepareSchemas } from "./provider_schemas.ts";
import { withRunAs } from "./run_as.ts";
import { authorizeDeferredChanges } from "./deferred_changes.ts";
import { authorizeUrlChecks } from "./url_checks.ts";
import { cancelsRemoval } from "../../resources/cluster/node_removal.ts";
import { isAdminRisk, RiskAcknowledgement } from "../../resources/risk/risk.ts";
import { withStoredRemovalMarks } from "./removal_marks.ts";
import { lacksConsent } from "../../resources/cluster/wipe_consent.ts";
import { createProviderJoinUrl } from "./provider_join_url.ts";

export interface PolicyOptions {
  readonly authorizer: Authorizer;
  readonly types: readonly ResourceType[];
  readonly state: StateView;
  /** The stored state, if `state` is an overlay. */
  readonly committed?: StateView;
  readonly decompressor: Decompressor;
}

/**
 * Keeps the controllers' finalizers on a running resource. `omnictl apply` sends none, so every
 * controller would write its own again, and a deletion in between would skip their cleanup. A node
 * keeps them until its wipe has a consent, because its machine is wiped as soon as it is gone.
 */
function withControllerFinalizers(draft: ResourceDraft, state: StateView): ResourceDraft {
  const { metadata, protoSpec, yamlSpec } = draft;
  const stored = state.peek(metadata)?.metadata;
  const staysRunning = stored?.phase === "running" || cancelsRemoval(stored, metadata);
  if (!stored?.finalizers.length || !staysRunning && !lacksConsent(stored)) return draft;
  const kept = stored.finalizers.filter((name) => state.peek(refOf(Controller, name)));
  const finalizers = [...new Set([...metadata.finalizers, ...kept])];
  return { metadata: { ...metadata, finalizers }, protoSpec, yamlSpec };
}

/** Creates the policy of a state. */
export function createPolicy(
  { authorizer, types, state, committed, decompressor }: PolicyOptions,
): AccessPolicy {
  const checkContent = createContentChecks(
    types,
    state,
    decompressor,
    authorizer.mode === "accounts",
    committed,
  );
  const prepare = createPreparation(types, decompressor);
  const permissions = createCallerPermissions(authorizer, state);
  const olderVersion = createOlderVersion(state);
  const corrected = (draft: ResourceDraft) => withImportDefaults(draft, state, decompressor);
  return {
    prepare(verb, draft, caller) {
      const loading = prepareSchemas(state, draft.metadata.type);
      if (loading !== undefined || decompressor.note === undefined) return loading;
      // Authorize first, so that only a caller who may write can trigger a dictionary download.
      authorizer.allow(caller, verb, draft.metadata, draft, state);
      return prepare(draft);
    },
    check(verb, target, caller, draft) {
      authorizer.allow(caller, verb, target, draft, state);
      if (draft?.metadata.type === RiskAcknowledgement.type && isAdminRisk(draft.metadata.id)) {
        authorizer.require(authorizer.principalOf(caller), "Admin");
      }
      if (draft !== undefined) authorizeUrlChecks(authorizer, caller, draft, state);
      if (!isRead(verb)) checkContent(verb, target, draft && corrected(draft));
      if (draft !== undefined) checkImportedSecrets(draft);
      if (draft !== undefined) authorizeDeferredChanges(authorizer, caller, draft, state);
    },
    complete: (draft, caller) =>
      withRunAs(
        { authorizer, types, state },
        withOutOfServiceAuthor(
          { authorizer, state },
          withPauseAuthors(
            { authorizer, state },
            withControllerFinalizers(
              withStoredRemovalMarks(withLockGuard(corrected(draft)), state),
              state,
            ),
            caller,
          ),
          caller,
        ),
        caller,
      ),
    filterOf: (kind, caller) => authorizer.filterOf(caller, kind),
    computed: (target, caller) => permissions(target, caller) ?? olderVersion(target, caller),
    adapt: createProviderJoinUrl(authorizer, state),
    record: createChangeRecords(authorizer, types, state),
  };
}
