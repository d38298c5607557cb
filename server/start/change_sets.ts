// SPDX-License-Identifier: AGPL-3.0-or-later

/** Connects the policy, the history and the change sets, which clients and controllers share. @module */

import { systemClock } from "../../lib/base/clock.ts";
import { codeOf } from "../../lib/base/errors.ts";
import { createStateService } from "../../lib/cosi/remote/service.ts";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import { installerTemplateOf } from "../../lib/lang/template/installer.ts";
import { CATALOGUE } from "../../resources/catalogue.ts";
import type { Decompress } from "../../resources/yaml_spec.ts";
import type { Authorizer } from "../api/authorizer.ts";
import { withExtensionLists } from "../api/extension_lists.ts";
import { withFreshStatuses } from "../api/fresh_statuses.ts";
import { createRemovals } from "../api/removals.ts";
import { connectImageFactory } from "../api/schematics.ts";
import { createYamlSpecOf } from "../api/yaml.ts";
import { createChangePort } from "../changes/port.ts";
import { withBackupChecks } from "../services/backups/write_checks.ts";
import { createChangeSets } from "../changes/change_sets.ts";
import { withDeletionProtection } from "../changes/unplanned_removals.ts";
import { withWriteRisks } from "../changes/write_risks.ts";
import type { ConfigSources } from "../view/preview/configs.ts";
import { archivesOf } from "./backups.ts";
import type { Context } from "./context.ts";
import { openGitSources } from "./git_sources.ts";
import { startHistory } from "./history.ts";
import type { MachineChannel } from "./machine_channel.ts";
import type { KubernetesApi } from "../../adapters/kubernetes/api.ts";

/** Everything that a write of a user's resource passes through. */
export type WritePath = ReturnType<typeof openWritePath>;

/** @param isIdle Whether the controllers, which start later, have no work. */
export function openWritePath(
  context: Context,
  authorizer: Authorizer,
  state: StateCore,
  { logs, talos, talosCache }: MachineChannel,
  { api: kubernetes }: { readonly api: KubernetesApi },
  isIdle: () => boolean,
) {
  const { config, decompressor } = context;
  const clock = { ...systemClock, jumpMs: context.clock.jumpMs };
  const parts = { authorizer, types: CATALOGUE, state, decompressor, clock };
  const decompress = readable(decompressor.decompress);
  const { history, book, events, ...recorded } = startHistory(context, {
    ...parts,
    logs,
    decompress,
  });
  const factory = context.offlineFactory ?? connectImageFactory(config.imageFactory);
  const fresh = withFreshStatuses(recorded.policy, { ...parts, isIdle });
  const policy = {
    ...withExtensionLists(fresh, { ...context, ...parts, factory }),
    load: talosCache.request,
  };
  const yamlSpecOf = createYamlSpecOf(CATALOGUE, decompress);
  const declared = new Set(CATALOGUE.map(({ type }) => type));
  const service = createStateService(state, {
    policy: withWriteRisks(
      withDeletionProtection(policy, state, clock),
      state,
      (change, caller) => changeSets.preview([change], { caller, signal: context.signal }),
    ),
    yamlSpecOf,
    isDeclared: (type) => declared.has(type),
    removalOf: createRemovals(state),
  });
  const checks = { ...parts, isDryRun: true };
  const findArchive = archivesOf(config);
  const changeSets = createChangeSets({
    ...parts,
    ...configSources(context),
    policy,
    book,
    talos,
    kubernetes,
    // A plan does not test a bucket, because the test writes to it.
    extendPolicy: (policy) => withBackupChecks(policy, { ...checks, findArchive: () => undefined }),
    extendPolicyToApply: (policy) => withBackupChecks(policy, { ...checks, findArchive }),
  });
  const changes = createChangePort(authorizer, changeSets);
  const gitSources = openGitSources(context, state, { changes, decompress });
  return {
    service,
    policy,
    yamlSpecOf,
    history,
    book,
    events,
    factory,
    gitSources,
    changeSets,
    changes,
  };
}

/** The inputs of machine config generation that do not come from the state. */
export function configSources({ config, decompressor }: Context): ConfigSources {
  return {
    installImages: {
      factoryHost: new URL(config.unpinnedImages.factory).host,
      template: installerTemplateOf(config.unpinnedImages.installerImage),
    },
    patchText: ({ spec }) =>
      spec.compressedData.length === 0
        ? spec.data
        : new TextDecoder().decode(decompressor.decompress(spec.compressedData)),
  };
}

/**
 * Returns `undefined` for a field that cannot be decompressed, so that one bad resource does not
 * fail a whole read.
 */
function readable(decompress: (bytes: Uint8Array) => Uint8Array): Decompress {
  return (bytes) => {
    try {
      return decompress(bytes);
    } catch (error) {
      if (codeOf(error) === "invalidArgument") return undefined;
      throw error;
    }
  };
}
