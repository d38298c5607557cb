// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Declares the parameters and results of the modules for downloads, HTTP probes, Git and firewalls.
 *
 * @module
 */

import { ATTRIBUTES } from "./file_states.ts";
import { DURATION, FILE_NAME, matching, OPERAND, PATH, WORD } from "./forms.ts";
import { type ModuleState, optional, preset, required } from "./module_state.ts";

const REQUEST = {
  url: required("string", "The URL.", {
    secret: true,
    form: {
      wanted: 'a URL that begins with "https://" or "http://"',
      fits: (text) => /^https?:\/\//i.test(text) && URL.canParse(text),
    },
  }),
  headers: optional("map", "HTTP headers. Never shown or forwarded to another origin.", {
    secret: true,
    form: matching(/^[\t -~]*$/, "one line of ASCII"),
    keyForm: matching(/^[\w!#$%&'*+.^`|~-]+$/, "the name of a header"),
  }),
  allow_http: preset("boolean", false, "Allow addresses without TLS."),
  allow_private: preset("boolean", false, "Allow loopback, link-local and private addresses."),
  insecure_skip_verify: preset("boolean", false, "Accept any certificate."),
};

const CHECKOUT = {
  repo: required("string", "Address or path of the repository.", { form: OPERAND, secret: true }),
  path: required("string", "Directory of the working tree.", { form: PATH }),
  branch: preset("string", "main", "A branch, a tag, a full ref name or a commit ID.", {
    form: {
      wanted: "a branch, a tag or a commit ID",
      fits: (text) => WORD.fits(text) && !/^\+|[:*?^~[\\]/.test(text),
    },
  }),
  depth: optional("integer", "Commits to clone; all by default.", { min: 1 }),
  user: optional(
    "scalar",
    "User that runs Git and owns the clone.",
    { form: WORD },
  ),
};

const OCTET = "(?:25[0-5]|2[0-4]\\d|1\\d\\d|[1-9]?\\d)";
const RULE = {
  port: required("integer", "Port of this host.", { min: 1, max: 65_535 }),
  last_port: optional("integer", "The end of a range that begins at `port`.", {
    min: 1,
    max: 65_535,
  }),
  proto: preset("string", "tcp", "Protocol.", { enum: ["tcp", "udp"] }),
  action: preset("string", "allow", "What happens to a packet.", { enum: ["allow", "deny"] }),
  source: optional("string", "IPv4 address or network; any by default.", {
    form: matching(
      new RegExp(`^(?:${OCTET}\\.){3}${OCTET}(?:/(?:3[0-2]|[12]?\\d))?$`),
      'an IPv4 address or network, such as "10.0.0.0/8"',
    ),
  }),
  interface: optional(
    "string",
    "Incoming interface, which need not exist yet; refused with firewalld.",
    {
      form: matching(/^\w[\w.-]{0,14}$/, "the name of a network interface"),
    },
  ),
  zone: optional("string", "Zone of firewalld; refused with ufw.", { form: FILE_NAME }),
};
const RULE_RESULT = ["backend", "port", "proto", "action"] as const;

export const NETWORK_STATES = {
  "core.url.fetched": {
    description:
      "A downloaded file. If the file matches `checksum`, nothing is downloaded. Without a checksum, it is downloaded and compared in every run.",
    params: {
      path: required("string", "Where the file goes.", { form: PATH }),
      ...REQUEST,
      checksum: optional("string", "`sha256:HEX`, `sha512:HEX` or `sha1:HEX`.", {
        form: matching(
          /^(?:sha1:[\da-f]{40}|sha256:[\da-f]{64}|sha512:[\da-f]{128})$/i,
          '"sha256:", "sha512:" or "sha1:" and the whole hash in hex',
        ),
      }),
      timeout: preset("string", "300s", "Timeout for the whole download.", { form: DURATION }),
      ...ATTRIBUTES,
    },
    result: ["path", "url", "sha256", "size"],
  },
  "core.http.probe": {
    description:
      "Requests a URL and fails on an unexpected status. Never reports a change. Keeps 64 KiB of the body.",
    params: {
      ...REQUEST,
      method: preset("string", "GET", "Method.", { enum: ["GET", "HEAD"] }),
      status_codes: preset(
        "integers",
        [200],
        "Accepted status codes; a redirect status in this list is not followed.",
        { min: 100, max: 599 },
      ),
      timeout: preset("string", "30s", "Timeout for the whole request.", { form: DURATION }),
      read_only: preset("boolean", false, "The request changes nothing: send it in a dry run too."),
    },
    result: ["status", "body", "truncated", "elapsed_ms"],
  },
  "core.git.cloned": {
    description: "A clone of a repository. An existing clone is not updated.",
    params: CHECKOUT,
    result: ["path", "head"],
  },
  "core.git.pulled": {
    description:
      "A clone at the commit that `branch` names, also an older one. Never discards local commits or changes.",
    params: CHECKOUT,
    result: ["path", "head"],
  },
  "core.firewall.present": {
    description:
      "A rule of ufw or firewalld. Never switches the firewall on, nor changes its policy.",
    params: RULE,
    result: RULE_RESULT,
  },
  "core.firewall.absent": {
    description: "Removes a firewall rule.",
    params: RULE,
    result: RULE_RESULT,
  },
  "core.firewall.enabled": {
    description:
      "Turns ufw on, which by default denies incoming connections. Fails unless a rule allows SSH.",
    params: {
      ssh_ports: optional(
        "integers",
        "A rule must allow one of these TCP ports; by default those of sshd, or 22. `[]` turns the check off.",
        { min: 1, max: 65_535 },
      ),
    },
    result: ["backend"],
  },
} as const satisfies Record<string, ModuleState>;
