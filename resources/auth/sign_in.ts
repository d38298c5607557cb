// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource } from "../../cosi/resource.ts";
import { SignInSpecSchema } from "../../proto/gen/batuta/sign_in_pb.ts";

/** Password, passkeys, sessions and one-time link of a person; the ID is the User's. */
export const SignIn = defineResource({
  type: "SignIns.batuta.altlinux.org",
  namespace: "default",
  schema: SignInSpecSchema,
  writer: "access/sign_in/people.ts",
  access: "hidden",
  display: { sensitive: true },
});
