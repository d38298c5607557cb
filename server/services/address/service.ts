// SPDX-License-Identifier: AGPL-3.0-or-later

/** The gRPC service that lists what still uses a former address of the server. @module */

import type { StateView } from "../../../lib/cosi/typed.ts";
import { AddressService } from "../../../proto/gen/batuta/address_pb.ts";
import { implementStrictService, type Service } from "../../../lib/rpc/grpc/service.ts";
import type { Authorizer } from "../../api/authorizer.ts";
import type { FormerUrls } from "../../api/former_urls.ts";
import { findMachineUses, type JoinUrls, servedJoinUrls } from "./machine_uses.ts";

/** Creates `batuta.AddressService`. */
export function createAddressService(
  state: StateView,
  config: JoinUrls,
  { authorizer, formerUrls, url }: {
    readonly authorizer: Authorizer;
    readonly formerUrls: FormerUrls;
    readonly url: string;
  },
): Service {
  return implementStrictService(AddressService, {
    async listUses(_, call) {
      authorizer.require(authorizer.principalOf(call), "Admin");
      const clients = formerUrls.clients().map((
        { identity, isProvider, program, url, timeMs },
      ) => ({
        kind: isProvider ? "provider" : "client",
        name: identity,
        address: url,
        detail: `${program} ${new Date(timeMs).toISOString().replace(/\.\d+/, "")}`.trim(),
        served: true,
      }));
      const uses = [...await findMachineUses(state, config), ...clients];
      return { machineApiUrl: servedJoinUrls(config)[0] ?? "", apiUrl: url, uses };
    },
  });
}
