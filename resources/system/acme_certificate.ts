// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource } from "../../cosi/resource.ts";
import { AcmeCertificateSpecSchema } from "../../proto/gen/batuta/durability_pb.ts";

/** The server's ACME account and certificate, which a standby takes over. There is only one. */
export const AcmeCertificate = defineResource({
  type: "AcmeCertificates.batuta.altlinux.org",
  namespace: "default",
  schema: AcmeCertificateSpecSchema,
  writer: "server/api/acme/renewal.ts",
  access: "hidden",
});
