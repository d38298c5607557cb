// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The Talos trustd service, which issues Talos API certificates to workers because they have no CA
 * key.
 *
 * @module
 */

import { create } from "@bufbuild/protobuf";
import { CodedError } from "../../lib/base/errors.ts";
import { Secret } from "../../lib/base/redact.ts";
import { CertificateResponseSchema, SecurityService } from "../../proto/gen/talos/security_pb.ts";
import { implementService, type Service } from "../../lib/rpc/grpc/service.ts";

/** The port of trustd; fixed by Talos. */
export const TRUSTD_PORT = 50001;

/** A worker's request for a certificate. */
export interface WorkerRequest {
  readonly remoteAddress: string;
  /** The cluster's machine token, as the worker presents it. */
  readonly token: Secret;
  /** The certificate signing request, in PEM format. */
  readonly request: string;
}

/** A worker's certificate and the CA certificates of its cluster, in PEM format. */
export interface WorkerCertificate {
  readonly ca: string;
  readonly crt: string;
}

/** Issues certificates; throws `unauthenticated` for a wrong token. */
export interface TrustPort {
  issue(request: WorkerRequest): Promise<WorkerCertificate>;
}

const encoder = new TextEncoder();

/** Creates the trustd service, which passes each request to `port`. */
export function trustdService(port: TrustPort): Service {
  return implementService(SecurityService, {
    certificate: async ({ csr }, { metadata, remoteAddress }) => {
      const token = metadata.get("token");
      if (typeof token !== "string" || token === "") {
        throw new CodedError(
          "unauthenticated",
          "Cannot issue certificate for a machine (trustd request): the token is missing",
        );
      }
      const request = new TextDecoder().decode(csr);
      const { ca, crt } = await port.issue({ remoteAddress, token: new Secret(token), request });
      return create(CertificateResponseSchema, {
        ca: encoder.encode(ca),
        crt: encoder.encode(crt),
      });
    },
  });
}
