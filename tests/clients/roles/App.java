import software.amazon.awssdk.auth.credentials.DefaultCredentialsProvider;
import software.amazon.awssdk.core.exception.SdkException;
import software.amazon.awssdk.services.dynamodb.DynamoDbClient;
import software.amazon.awssdk.services.dynamodb.model.AttributeValue;

void main() throws InterruptedException {
    var chain = DefaultCredentialsProvider.builder().build();
    var db = DynamoDbClient.builder().credentialsProvider(chain).build();
    var table = System.getenv("TABLE");
    var key = Map.of("p", AttributeValue.fromS("java"));
    var sessions = new HashSet<String>();
    int calls = 0;
    int failed = 0;
    while (true) {
        try {
            db.putItem(put -> put.tableName(table).item(key));
            db.getItem(get -> get.tableName(table).key(key));
            sessions.add(chain.resolveCredentials().accessKeyId());
            calls += 2;
        } catch (SdkException error) {
            failed++;
            IO.println(error);
        }
        IO.println("%d calls, %d failed, %d sessions".formatted(calls, failed, sessions.size()));
        Thread.sleep(500);
    }
}
