# Prints a JSON document line by line as PATH<tab>VALUE: {"keys": {"mine": "ssh-rsa AAAA"}} is `keys.mine<tab>ssh-rsa AAAA`.
# A value of several lines is printed once for each. Any other control character becomes a space, so that a line stays a line.

{ rest = rest $0 "\n" }

END { value("", token()) }

function token(    found) {
    if (!match(rest, /^[ \t\r\n]*("([^"\\]|\\.)*"|[][{}:,]|[^][{}:," \t\r\n]+)/))
        exit 1
    found = substr(rest, 1, RLENGTH)
    rest = substr(rest, RLENGTH + 1)
    sub(/^[ \t\r\n]+/, "", found)
    return found
}

function value(path, first,    name, count, lines, at) {
    if (first == "{") {
        for (name = token(); name != "}"; name = token()) {
            if (name == ",")
                continue
            token()
            value(below(path, plain(name, " ")), token())
        }
    } else if (first == "[") {
        for (name = token(); name != "]"; name = token())
            if (name != ",")
                value(below(path, count++), name)
    } else {
        count = split(plain(first, "\n"), lines, "\n")
        for (at = 1; at == 1 || at <= count; at++)
            print path "\t" lines[at]
    }
}

function below(path, name) {
    return path == "" ? name "" : path "." name
}

# What a string means; a number, true, false and null are themselves.
function plain(written, line_break,    made, at, letter) {
    if (substr(written, 1, 1) != "\"")
        return written
    written = substr(written, 2, length(written) - 2)
    while ((at = index(written, "\\")) > 0) {
        letter = substr(written, at + 1, 1)
        made = made substr(written, 1, at - 1)
        if (letter == "u") {
            made = made character(hexadecimal(substr(written, at + 2, 4)))
            written = substr(written, at + 6)
        } else {
            made = made (letter == "n" ? line_break : index("bfrt", letter) ? " " : letter)
            written = substr(written, at + 2)
        }
    }
    return made written
}

function hexadecimal(digits,    number, at) {
    for (at = 1; at <= length(digits); at++)
        number = number * 16 + index("123456789abcdef", tolower(substr(digits, at, 1)))
    return number
}

# UTF-8. Characters that JSON writes as two escapes are rare in what is read here, and become two signs.
function character(code) {
    if (code < 32 || code == 127)
        return " "
    if (code < 128)
        return sprintf("%c", code)
    if (code < 2048)
        return sprintf("%c%c", 192 + int(code / 64), 128 + code % 64)
    return sprintf("%c%c%c", 224 + int(code / 4096), 128 + int(code / 64) % 64, 128 + code % 64)
}
