// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads S3 credentials from the environment, so that they stay out of the command line. @module */

import { CodedError } from "../lib/base/errors.ts";

/** The values of the variables that the AWS tools use. */
export function readS3Credentials(): Record<
  "accessKeyId" | "secretAccessKey" | "sessionToken",
  string
> {
  const [accessKeyId = "", secretAccessKey = "", sessionToken = ""] = [
    "AWS_ACCESS_KEY_ID",
    "AWS_SECRET_ACCESS_KEY",
    "AWS_SESSION_TOKEN",
  ].map((name) => Deno.env.get(name)?.trim());
  if (accessKeyId && secretAccessKey) return { accessKeyId, secretAccessKey, sessionToken };
  throw new CodedError(
    "invalidArgument",
    "Cannot use the S3 bucket: set the variables AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY",
  );
}
