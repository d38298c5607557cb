// SPDX-License-Identifier: AGPL-3.0-or-later

/** The gRPC service that gives Admins the recovery key of a cluster's disks. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import { parseMachineId } from "../../../lib/base/ids.ts";
import type { StateCore } from "../../../lib/cosi/state/core.ts";
import { peekResource } from "../../../lib/cosi/typed.ts";
import { DiskEncryptionService } from "../../../proto/gen/batuta/disk_encryption_pb.ts";
import { formatRecoveryKey } from "../../../resources/encryption/sealed_key.ts";
import { Machine } from "../../../resources/machine/machine.ts";
import { implementStrictService, type Service } from "../../../lib/rpc/grpc/service.ts";
import type { Authorizer } from "../../api/authorizer.ts";
import { usesKms } from "./dependents.ts";
import { deletedClusterOf, findClusterKey, keyIdOf } from "./keys.ts";

/** Creates the service. */
export function createRecoveryKeyService(
  { state, authorizer }: { readonly state: StateCore; readonly authorizer: Authorizer },
): Service {
  return implementStrictService(DiskEncryptionService, {
    getRecoveryKey({ cluster }, call) {
      const principal = authorizer.principalOf(call);
      authorizer.require(principal, "Admin");
      const action = `Cannot get the recovery key of cluster ${JSON.stringify(cluster)}`;
      // A key ID has the same form as a machine's UUID.
      const ownId = keyIdOf(state, cluster);
      const keyId = ownId ?? parseMachineId(cluster);
      if (keyId === undefined) throw new CodedError("notFound", `${action}: it does not exist`);
      if (ownId === undefined && peekResource(state, Machine, keyId) !== undefined) {
        const reason = "that is the UUID of a machine; name its cluster";
        throw new CodedError("invalidArgument", `${action}: ${reason}`);
      }
      if (ownId !== undefined && !usesKms(state, cluster)) {
        const reason = "its disks are not encrypted with the server's KMS; create a cluster with " +
          "--disk-encryption or features.diskEncryption";
        throw new CodedError("failedPrecondition", `${action}: ${reason}`);
      }
      const key = findClusterKey(state, keyId);
      if (key === undefined) {
        const reason = deletedClusterOf(state, keyId) === undefined
          ? "the server has sealed no disks, because kms.enabled was never set"
          : "the key was deleted with the cluster";
        throw new CodedError("failedPrecondition", `${action}: ${reason}`);
      }
      authorizer.audit(call, principal, {
        type: "management_access",
        cluster,
        details: { management_access: { full_method_name: call.path, key_id: keyId } },
      });
      return { recoveryKey: formatRecoveryKey(key) };
    },
  });
}
