/** A region and its user, as .ci/checks/java-python.sh prepares them. */
record Region(String id, String endpoint, String accessKey, String secret) {
    static Region named(String name) {
        return new Region(System.getenv(name + "_REGION"), System.getenv(name + "_ENDPOINT"),
            System.getenv(name + "_ID"), System.getenv(name + "_SECRET"));
    }
}
