// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The programs of the pods that test the pod network. They are Perl because every site has the
 * kubelet's image, whose only tool with sockets is Debian's `perl-base`.
 *
 * @module
 */

import { PROBE_PORT } from "./objects.ts";

/** One thing that a pod tries. */
export interface Attempt {
  /**
   * - `transfer` exchanges 64 KiB with another probe pod, which a wrong MTU prevents.
   * - `resolve-api` expects the address of the `kubernetes` Service.
   * - `resolve` expects the same host as without the search domains, which may have a wildcard.
   * - `query` is a lookup for which "no such name" is an answer too.
   * - `http` sends `request` without TLS, and reads only the status of the response.
   * - `listeners` fails if a loopback connection has outlived its listener, and so could not be
   *   opened again. Its first run in a pod records the listeners in the file `host`.
   * - `log` fails if the pod's log is empty. The pod logs a line at its start, and another for each
   *   run (`host`) after the first two, so that the revert of a change that has emptied it passes.
   */
  readonly verb:
    | "transfer"
    | "connect"
    | "resolve-api"
    | "resolve"
    | "query"
    | "http"
    | "listeners"
    | "log";
  /** Empty for the `kubernetes` Service. */
  readonly host: string;
  readonly port?: number;
  /** A percent-encoded path, and the expected status; 0 stands for any from 200 to 399. */
  readonly request?: { readonly path: string; readonly status: number };
}

/** A NodePort exposes this program, so it limits the number and the duration of connections. */
const SERVER = String.raw`BEGIN { $| = 1; print "started\n" }
use IO::Socket::IP; use POSIX 'WNOHANG';
$SIG{TERM} = sub { exit };
$SIG{USR1} = sub { print "changed\n" };
my @options = (LocalPort => shift, Listen => 32, ReuseAddr => 1);
my $listener;
$listener ||= IO::Socket::IP->new(@options, LocalHost => $_, V6Only => 0, GetAddrInfoFlags => 0) for @ARGV;
$listener or die "cannot listen: $@\n";
my $children = 0;
while (1) {
  my $client = $listener->accept or next;
  $children-- while waitpid(-1, $children < 16 ? WNOHANG : 0) > 0;
  if (fork // next) { $children++; next }
  alarm 5;
  read $client, my $data, 65536;
  print $client 'x' x length $data;
  exit;
}`;

/** Each try is a process, because only a fatal alarm interrupts a lookup. */
const CLIENT = String.raw`use IO::Socket::IP; use Socket qw(:addrinfo SOCK_STREAM);
$SIG{PIPE} = 'IGNORE';
$ENV{RES_OPTIONS} = 'timeout:1';
sub lookup {
  my ($error, @found) = getaddrinfo(shift, '', {socktype => SOCK_STREAM, flags => AI_CANONNAME});
  return $error if $error;
  return $error, map({ (getnameinfo($_->{addr}, NI_NUMERICHOST))[1] } @found), lc($found[0]{canonname}) =~ s/\.$//r;
}
sub listeners {
  my ($file, %listens, %serves) = @_;
  for my $family (qw(tcp tcp6)) {
    open my $table, '<', "/proc/net/$family" or next;
    while (<$table>) {
      $listens{hex $1} = 1 if /^ *\d+: \w+:(\w+) \S+ 0A /;
      $serves{hex $2} = 1 if /^ *\d+: (\w*0100007F|0{24}01000000):(\w+) \1:\w+ 01 /;
    }
  }
  open my $record, '+>>', $file or return "$file: $!";
  print $record map "$_\n", keys %listens unless -s $record;
  seek $record, 0, 0;
  my ($lost) = grep { $serves{$_} && !$listens{$_} } map $_ + 0, <$record>;
  return $lost ? "nothing listens on localhost:$lost any more" : 'ok';
}
sub note_run {
  my $run = shift . "\n";
  open my $record, '+>>', '/dev/shm/runs' or return "/dev/shm/runs: $!";
  seek $record, 0, 0;
  my @runs = <$record>;
  return 'ok' if grep { $_ eq $run } @runs;
  print $record $run;
  kill 'USR1', 1 if @runs > 1;
  return 'ok';
}
sub request {
  my ($host, $port, $expected, @path) = @_;
  my $socket = IO::Socket::IP->new(PeerHost => $host, PeerPort => $port, Timeout => 1.5) or return $@ || "$!";
  $host =~ s/\.$//;
  print $socket 'GET ' . join(',', @path) . " HTTP/1.1\r\nHost: $host:$port\r\nConnection: close\r\n\r\n";
  read $socket, my $line, 12;
  my ($status) = $line =~ m{^HTTP/1\.\d (\d{3})} or return 'the response is not HTTP';
  return ($expected ? $status == $expected : $status < 400) ? 'ok' : "the response has status $status";
}
sub attempt {
  my ($verb, $host, $port) = @_;
  return request(@_[1 .. $#_]) if $verb eq 'http';
  return note_run($host) if $verb eq 'log';
  return listeners($host) if $verb eq 'listeners';
  if ($verb ne 'transfer' && $verb ne 'connect') {
    my ($error, @found) = lookup($host);
    return !$error || $error == EAI_NONAME ? 'ok' : "$error" if $verb eq 'query';
    return "$error" if $error;
    my (undef, @expected) = lookup($verb eq 'resolve' ? "$host." : $ENV{KUBERNETES_SERVICE_HOST});
    my %found = map { $_ => 1 } @found;
    return 'ok' if !@expected || grep { $found{$_} } @expected;
    return "the answer is $found[0] ($found[-1]) instead of $expected[0]";
  }
  ($host, $port) = @ENV{qw(KUBERNETES_SERVICE_HOST KUBERNETES_SERVICE_PORT)} if $host eq '';
  my $socket = IO::Socket::IP->new(PeerHost => $host, PeerPort => $port, Timeout => 1.5) or return $@ || "$!";
  return 'ok' if $verb eq 'connect';
  print $socket 'x' x 65536;
  return read($socket, my $data, 65536) == 65536 ? 'ok' : 'the transfer was cut short';
}
my $end = time + shift;
for my $at (0 .. $#ARGV) {
  next if fork // die "cannot fork: $!\n";
  while (1) {
    my $child = open(my $pipe, '-|') // die "cannot fork: $!\n";
    if (!$child) { alarm 4; print attempt(split /,/, $ARGV[$at], -1); exit }
    my $result = <$pipe> || 'timed out';
    if ($result eq 'ok' || time >= $end) { print "$at $result\n"; exit }
    select undef, undef, undef, 0.25;
  }
}
1 while wait > 0;`;

/** The command of a probe pod. It listens on the first of the addresses that works. */
export function serverCommand(port = PROBE_PORT, addresses = ["::", "0.0.0.0"]): string[] {
  return ["perl", "-e", SERVER, String(port), ...addresses];
}

/** The command of a probe pod on the host network, which must open no port. */
export const IDLE_COMMAND: readonly string[] = ["perl", "-e", "$SIG{TERM} = sub { exit }; sleep"];

/** The command that repeats each attempt until it succeeds, for at most `seconds` and one try. */
export function clientCommand(attempts: readonly Attempt[], seconds: number): string[] {
  const words = attempts.map(({ verb, host, port = PROBE_PORT, request }) =>
    [verb, host, port, ...request ? [request.status, request.path] : []].join()
  );
  return ["perl", "-e", CLIENT, String(seconds), ...words];
}

/** Why each attempt has failed, from the client's output; empty for a success. */
export function readErrors(attempts: readonly Attempt[], output: string): string[] {
  return attempts.map((_, at) => {
    const [, result = "no result"] = new RegExp(`^${at} (.+)$`, "m").exec(output) ?? [];
    return result === "ok" ? "" : result;
  });
}
