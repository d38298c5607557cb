// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The node token that a machine is known to have in META. An installed image has no join token, so a
 * machine without a configuration must not boot such an image before it has its node token.
 *
 * @module
 */

import { derived, one } from "../../../lib/cosi/inputs.ts";
import { NodeUniqueTokenStatusSpec_State as State } from "../../../proto/gen/omni/specs_pb.ts";
import { NodeUniqueToken, NodeUniqueTokenStatus } from "../../../resources/link/link.ts";
import { BOOT } from "../../shared/talos_target.ts";

/** The token's value, or `undefined` until the machine has it in its current boot. */
export const WRITTEN_NODE_TOKEN = derived(
  { token: one(NodeUniqueToken), status: one(NodeUniqueTokenStatus), boot: BOOT },
  ({ token, status, boot }): string | undefined => {
    const isWritten = status?.spec.state === State.PERSISTENT ||
      status?.spec.boot === boot;
    return isWritten ? token?.spec.token : undefined;
  },
);
