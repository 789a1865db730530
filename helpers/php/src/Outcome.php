<?php

declare(strict_types=1);

namespace Idem;

/** @internal Decides whether a response below 500 is rolled back. src/http/rollback.h describes the header with the route's rules. */
final class Outcome
{
    public const HEADER = 'Idempotency-Outcome';
    public const EXECUTED = 'executed';
    private const ROLLED_BACK = ['not-executed', 'refused'];
    private const LOCATION = '~\A(?:(?:https?:)?//([^/:?#]*)[^/?#]*|/)([^?#]*)\??([^#]*)~i';

    /** @var array<mixed>|false|null The body once it is parsed; false if it is no JSON object or array. */
    private array|false|null $json = null;
    private bool $leadsToLogin = false;

    private function __construct(private readonly Record $record)
    {
    }

    /**
     * Returns the outcome of a response that must be rolled back. It asks the handler's own header first, and then the route's rules.
     * For a redirect to a login page that follows writes, as after a sign-up, it returns EXECUTED.
     *
     * @param callable(): bool $mayHaveWritten
     */
    public static function find(Record $record, callable $mayHaveWritten): ?string
    {
        $outcome = strtolower(trim($record->header(self::HEADER)));
        $isCommitted = $outcome === 'executed' || ($outcome === 'unknown' && $record->status < 300);
        if (!$isCommitted && !in_array($outcome, self::ROLLED_BACK, true)) {
            $answer = new self($record);
            $outcome = $answer->judge();
            if ($answer->leadsToLogin && $mayHaveWritten()) {
                return self::EXECUTED;
            }
        }
        return in_array($outcome, self::ROLLED_BACK, true) ? $outcome : null;
    }

    /** Returns the outcome of the first rule that matches. An unknown condition ends the search. */
    private function judge(): ?string
    {
        $rules = explode(',', $this->record->requestHeader('Idempotency-Rollback'));
        // An older gateway passes a client's header on. No client knows the claim.
        if ($this->record->claim() === '' || array_shift($rules) !== hash('sha256', $this->record->claim())) {
            return null;
        }
        foreach ($rules as $rule) {
            $conditions = explode(' ', trim($rule));
            $outcome = array_shift($conditions);
            foreach ($conditions as $condition) {
                $holds = $this->holds(...array_map('rawurldecode', explode(':', $condition)));
                if ($holds === null) {
                    return null;
                }
                if (!$holds) {
                    continue 2;
                }
            }
            return $outcome;
        }
        return null;
    }

    private function holds(string $name, string ...$arguments): ?bool
    {
        return match ($name) {
            'status' => $this->record->status >= (int) $arguments[0] && $this->record->status <= (int) $arguments[1],
            'login' => $this->leadsToLogin = $this->leadsTo(...$arguments),
            'text' => trim($this->record->body, " \t\r\n") === $arguments[0],
            'equals' => $this->testMember(array_slice($arguments, 1), static fn (mixed $value): bool => !is_array($value)
                && $arguments[0] === (is_string($value) ? $value : json_encode($value, JSON_PRESERVE_ZERO_FRACTION))),
            'present' => $this->testMember($arguments, static fn (mixed $value): bool => $value !== null),
            'absent' => !$this->testMember($arguments, static fn (): bool => true) && $this->json !== false,
            'truthy' => $this->testMember($arguments, static fn (mixed $value): bool => !in_array($value, [null, false, 0, 0.0, ''], true)),
            'string' => $this->testMember($arguments, static fn (mixed $value): bool => is_string($value) && $value !== ''),
            default => null,
        };
    }

    private function leadsTo(string $host, string $path, string $parameter): bool
    {
        if (!preg_match(self::LOCATION, $this->record->header('Location'), $location)) {
            return false;
        }
        $isOwn = strcasecmp($location[1], explode(':', $this->record->requestHeader('Host'))[0]) === 0;
        return strcasecmp($isOwn ? '' : $location[1], $host) === 0 && trim($location[2], '/') === $path
            && str_contains("&$location[3]", "&$parameter");
    }

    /**
     * Tests a member of a JSON object or array. If there is none, the result is false.
     *
     * @param list<string> $names
     * @param callable(mixed): bool $test
     */
    private function testMember(array $names, callable $test): bool
    {
        if ($this->json === null) {
            $json = json_decode($this->record->body, true, flags: JSON_BIGINT_AS_STRING);
            $this->json = is_array($json) ? $json : false;
        }
        $value = $this->json;
        foreach ($names as $name) {
            if (!is_array($value) || !array_key_exists($name, $value)) {
                return false;
            }
            $value = $value[$name];
        }
        return $this->json !== false && $test($value);
    }
}
