package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"time"

	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"
)

func main() {
	ctx := context.Background()
	settings, err := config.LoadDefaultConfig(ctx)
	if err != nil {
		log.Fatal(err)
	}
	db, table := dynamodb.NewFromConfig(settings), os.Getenv("TABLE")
	key := map[string]types.AttributeValue{"p": &types.AttributeValueMemberS{Value: "go"}}
	calls, failed, sessions := 0, 0, map[string]bool{}
	for range time.Tick(500 * time.Millisecond) {
		_, putErr := db.PutItem(ctx, &dynamodb.PutItemInput{TableName: &table, Item: key})
		_, getErr := db.GetItem(ctx, &dynamodb.GetItemInput{TableName: &table, Key: key})
		session, err := settings.Credentials.Retrieve(ctx)
		if err = errors.Join(putErr, getErr, err); err != nil {
			failed++
			fmt.Println(err)
		} else {
			calls += 2
			sessions[session.AccessKeyID] = true
		}
		fmt.Printf("%d calls, %d failed, %d sessions\n", calls, failed, len(sessions))
	}
}
