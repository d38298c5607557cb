// SPDX-License-Identifier: AGPL-3.0-or-later

/** Starts the background tasks for infrastructure providers that are not controllers. @module */

import { destroyAccount, findAccount } from "../../access/accounts/users.ts";
import { systemClock } from "../../lib/base/clock.ts";
import type { ProviderPort } from "../../controllers/clusters/provider/combined_status.ts";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import { secureRandom } from "../../link/addresses.ts";
import { PROVIDER_PREFIX } from "../../resources/auth/names.ts";
import { providedLinkReconcilers } from "../join/provider_links.ts";
import { stuckRequestReconciler } from "../join/stuck_requests.ts";
import { clearProvider, seedJoinConfig } from "../seed/providers.ts";
import { type Context, startReconcilers } from "./context.ts";
import { peekResource } from "../../lib/cosi/typed.ts";
import { ProviderJoinConfig, providerOriginOf } from "../../resources/link/join_config.ts";

/** Starts the tasks, and returns the provider operations that controllers use. */
export function startProviders(context: Context, state: StateCore): ProviderPort {
  const { config, log } = context;
  const stuckRequests = stuckRequestReconciler(state, systemClock, log);
  startReconcilers(context, state, ...providedLinkReconcilers(state), stuckRequests);
  return {
    enrol: (id) => {
      const origin = providerOriginOf(peekResource(state, ProviderJoinConfig, id));
      return seedJoinConfig(state, config, id, secureRandom, origin);
    },
    dismiss: async (id) => {
      const account = findAccount(state, PROVIDER_PREFIX + id);
      if (account !== undefined) await destroyAccount(state, account.identity);
      await clearProvider(state, id);
    },
  };
}
