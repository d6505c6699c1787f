import com.amazonaws.ClientConfiguration;
import com.amazonaws.auth.EnvironmentVariableCredentialsProvider;
import com.amazonaws.client.builder.AwsClientBuilder.EndpointConfiguration;
import com.amazonaws.services.dynamodbv2.AmazonDynamoDBClientBuilder;
import com.amazonaws.services.dynamodbv2.AmazonDynamoDBStreamsClientBuilder;
import com.amazonaws.services.dynamodbv2.model.BillingMode;
import com.amazonaws.services.dynamodbv2.streamsadapter.AmazonDynamoDBStreamsAdapterClient;
import com.amazonaws.services.dynamodbv2.streamsadapter.StreamsWorkerFactory;
import com.amazonaws.services.kinesis.clientlibrary.exceptions.InvalidStateException;
import com.amazonaws.services.kinesis.clientlibrary.exceptions.ShutdownException;
import com.amazonaws.services.kinesis.clientlibrary.interfaces.IRecordProcessorCheckpointer;
import com.amazonaws.services.kinesis.clientlibrary.interfaces.v2.IRecordProcessor;
import com.amazonaws.services.kinesis.clientlibrary.lib.worker.InitialPositionInStream;
import com.amazonaws.services.kinesis.clientlibrary.lib.worker.KinesisClientLibConfiguration;
import com.amazonaws.services.kinesis.clientlibrary.lib.worker.ShutdownReason;
import com.amazonaws.services.kinesis.clientlibrary.types.InitializationInput;
import com.amazonaws.services.kinesis.clientlibrary.types.ProcessRecordsInput;
import com.amazonaws.services.kinesis.clientlibrary.types.ShutdownInput;
import com.amazonaws.services.kinesis.metrics.impl.NullMetricsFactory;
import java.nio.charset.StandardCharsets;
import java.util.concurrent.Executors;

/** A worker of the Kinesis Client Library. Arguments: its name, an endpoint and a stream. It prints each record. */
public final class Consumer implements IRecordProcessor {
    private final String worker;

    private Consumer(String worker) {
        this.worker = worker;
    }

    public static void main(String[] arguments) {
        var worker = arguments[0];
        var endpoint = new EndpointConfiguration(arguments[1], "us-east-1");
        var timeouts = new ClientConfiguration()
                .withConnectionTimeout(1000).withSocketTimeout(6000).withMaxErrorRetry(3);
        var leases = AmazonDynamoDBClientBuilder.standard()
                .withEndpointConfiguration(endpoint).withClientConfiguration(timeouts).build();
        var streams = AmazonDynamoDBStreamsClientBuilder.standard()
                .withEndpointConfiguration(endpoint).withClientConfiguration(timeouts).build();
        var keys = new EnvironmentVariableCredentialsProvider();
        @SuppressWarnings("deprecation") // The other constructor takes each of the 30 settings.
        var settings = new KinesisClientLibConfiguration("leases", arguments[2], keys, worker)
                .withInitialPositionInStream(InitialPositionInStream.TRIM_HORIZON)
                .withBillingMode(BillingMode.PAY_PER_REQUEST)
                .withFailoverTimeMillis(2000)
                .withShardSyncIntervalMillis(2000)
                .withParentShardPollIntervalMillis(500)
                .withIdleTimeBetweenReadsInMillis(200);
        StreamsWorkerFactory.createDynamoDbStreamsWorker(() -> new Consumer(worker), settings,
                new AmazonDynamoDBStreamsAdapterClient(streams), leases, new NullMetricsFactory(),
                Executors.newCachedThreadPool()).run();
    }

    @Override
    public void initialize(InitializationInput input) {}

    @Override
    public void processRecords(ProcessRecordsInput input) {
        for (var record : input.getRecords()) {
            System.out.print(worker + " " + StandardCharsets.UTF_8.decode(record.getData()) + "\n");
        }
        checkpoint(input.getCheckpointer());
    }

    @Override
    public void shutdown(ShutdownInput input) {
        if (input.getShutdownReason() == ShutdownReason.TERMINATE) {
            checkpoint(input.getCheckpointer());
        }
    }

    private static void checkpoint(IRecordProcessorCheckpointer checkpointer) {
        try {
            checkpointer.checkpoint();
        } catch (InvalidStateException | ShutdownException error) {
            System.err.println("no checkpoint, so another worker repeats these records: " + error);
        }
    }
}
