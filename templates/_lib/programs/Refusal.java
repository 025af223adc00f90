// Written by sdtd; it is overwritten by the next deploy.
/** An error whose message is complete without a stack trace. */
final class Refusal extends RuntimeException {
    Refusal(String message) {
        super(message);
    }
}
